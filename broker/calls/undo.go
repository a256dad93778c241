package calls

import (
	"context"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
)

// answerBytes bounds the answers that travel together, well below a frame of the transport. One answer may be larger.
const answerBytes = 32 << 20

// SetUndo is for methods whose answers may be large, and hand something over. undo is called, on either broker, with
// answers that their caller will not get: they came too late, or their batch had no room. In the second case the
// question is asked again. Answers that the network loses are not undone. undo may outlast the call; Close waits for
// it. Call SetUndo before Handle and Call.
func (b *Batches[Req, Resp]) SetUndo(undo func(Req, Resp)) {
	full := answer[Resp]{err: api.Errorf(api.CodeThrottled, "the batched responses are too large: try again")}
	b.undo, b.noRoom = undo, encode(&full, b.method.answer)
}

// serveBounded answers as many questions as there is room for, and at least one.
func (b *Batches[Req, Resp]) serveBounded(
	ctx context.Context, questions [][]byte, serve func(context.Context, Req) (Resp, error),
) ([][]byte, error) {
	answers := make([][]byte, len(questions))
	var total atomic.Int64
	each(len(questions), func(i int) {
		answers[i] = b.noRoom
		if total.Load() >= answerBytes || ctx.Err() != nil {
			return
		}
		a := b.method.serve(ctx, questions[i], serve)
		if size := int64(len(a)); total.Add(size) <= max(size, answerBytes) {
			answers[i] = a
			return
		}
		select {
		case <-b.aside(func() { b.undoEncoded(questions[i], a) }):
		case <-ctx.Done():
		}
	})
	if err := ctx.Err(); err != nil { // the other broker waits no more, not for the early answers either
		b.aside(func() { each(len(questions), func(i int) { b.undoEncoded(questions[i], answers[i]) }) })
		return nil, api.Errorf(api.CodeRequestTimedOut, "answering a batch: %w", err)
	}
	return answers, nil
}

// each calls f with 0 to n-1, several at a time, and waits for all.
func each(n int, f func(i int)) {
	var g panics.Group
	g.SetLimit(serveAtOnce)
	for i := range n {
		g.Go(func() error {
			f(i)
			return nil
		})
	}
	_ = g.Wait() // there are no errors
}

// abandon has the answer to a question undone when it comes. Each question gets an outcome, at the latest in Close.
func (b *Batches[Req, Resp]) abandon(q question) {
	if b.undo == nil {
		return
	}
	b.aside(func() {
		if o := <-q.answer; o.err == nil {
			b.undoEncoded(q.payload, o.payload)
		}
	})
}

// aside runs f on another goroutine, as a handler has to return when its call ends. The channel is closed when f has
// returned. After Close, f does not run.
func (b *Batches[Req, Resp]) aside(f func()) <-chan struct{} {
	done := make(chan struct{})
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		close(done)
		return done
	}
	b.wg.Go(func() {
		defer close(done)
		f()
	})
	return done
}

func (b *Batches[Req, Resp]) undoEncoded(asked, answered []byte) {
	var req Req
	var a answer[Resp]
	if decode(asked, &req, b.method.Request) == nil && decode(answered, &a, b.method.answer) == nil && a.err == nil {
		b.undo(req, a.resp)
	}
}
