package calls

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition/transport"
)

const (
	// batchCount and batchBytes bound the questions that travel together; one question may be larger.
	batchCount = 1000
	batchBytes = 1 << 20
	// waitingBytes bounds the questions that wait for their turn, for each broker.
	waitingBytes = 64 << 20
	// pendingBytes bounds the questions that wait or are in flight, for each broker.
	pendingBytes = 256 << 20
	// serveAtOnce bounds the questions of a batch that are answered at the same time.
	serveAtOnce = 64
	// patience is for how long questions wait behind a call that is on its way. A partition whose quorum is away holds
	// up those that travel with it, and nobody else.
	patience = 50 * time.Millisecond
)

// Batches has the questions of many goroutines travel together: while a call is on its way to a broker, the next one
// collects. So nobody waits when little is asked, and when much is asked there are few calls.
type Batches[Req, Resp any] struct {
	method  Method[Req, Resp]
	peers   Peers
	timeout time.Duration
	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	undo    func(Req, Resp) // may be nil: see SetUndo
	noRoom  []byte          // with undo: the answer that has the caller ask again

	mu      sync.Mutex
	lines   map[raft.ServerAddress]*line // of brokers that are being asked
	pending map[raft.ServerAddress]int   // bytes; see pendingBytes
	closed  bool
}

// Batcher is the interface of Batches. A struct that other packages can reach holds a Batcher, because each of those
// packages would otherwise compile the methods of Batches again.
type Batcher[Req, Resp any] interface {
	SetUndo(undo func(Req, Resp))
	Handle(serve func(context.Context, Req) (Resp, error))
	Call(ctx context.Context, to raft.ServerAddress, req Req) (Resp, error)
	Close()
}

// line is what waits for one broker.
type line struct {
	questions []question
	bytes     int
}

type question struct {
	payload []byte
	answer  chan outcome // has room for it
}

// outcome is an encoded answer.
type outcome struct {
	payload []byte
	err     error
}

// NewBatches returns the batches of a method whose calls take no longer than timeout. Each broker has to answer them
// with Handle.
func NewBatches[Req, Resp any](m Method[Req, Resp], p Peers, timeout time.Duration) *Batches[Req, Resp] {
	b := &Batches[Req, Resp]{method: m, peers: p, timeout: timeout, lines: map[raft.ServerAddress]*line{},
		pending: map[raft.ServerAddress]int{}}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	return b
}

// batch is the method that carries the questions, each with the message that it would have alone.
func batch(n transport.Method) Method[[][]byte, [][]byte] {
	return Method[[][]byte, [][]byte]{Number: n, Request: ListOf(Bytes), Response: ListOf(Bytes)}
}

// Handle has serve answer each question. Several are served at the same time, in any order.
func (b *Batches[Req, Resp]) Handle(serve func(context.Context, Req) (Resp, error)) {
	batch(b.method.Number).Handle(b.peers, func(ctx context.Context, questions [][]byte) ([][]byte, error) {
		if b.undo != nil {
			return b.serveBounded(ctx, questions, serve)
		}
		answers := make([][]byte, len(questions))
		each(len(questions), func(i int) { answers[i] = b.method.serve(ctx, questions[i], serve) })
		return answers, nil
	})
}

// Call is like Method.Call. When ctx ends, the broker may still do what it was asked.
func (b *Batches[Req, Resp]) Call(ctx context.Context, to raft.ServerAddress, req Req) (Resp, error) {
	q := question{encode(&req, b.method.Request), make(chan outcome, 1)}
	for {
		if err := b.add(to, q); err != nil {
			return *new(Resp), err
		}
		select {
		case o := <-q.answer:
			if o.err != nil {
				return *new(Resp), o.err
			}
			if b.undo == nil || !bytes.Equal(o.payload, b.noRoom) {
				return b.method.read(to, o.payload)
			}
		case <-ctx.Done():
			b.abandon(q)
			return *new(Resp), fmt.Errorf("calling broker %s: %w", to, ctx.Err())
		}
	}
}

func (b *Batches[Req, Resp]) add(to raft.ServerAddress, q question) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return fmt.Errorf("calling broker %s: %w", to, transport.ErrClosed)
	}
	if n := b.pending[to]; n > 0 && n+len(q.payload) > pendingBytes {
		return api.Errorf(api.CodeThrottled, "%d bytes of requests to broker %s are unanswered: retry later", n, to)
	}
	l := b.lines[to]
	if l == nil {
		l = &line{}
		b.lines[to] = l
		b.wg.Go(func() { b.run(to, l) })
	}
	if l.bytes > 0 && l.bytes+len(q.payload) > waitingBytes {
		return api.Errorf(api.CodeThrottled, "%d bytes are queued for broker %s: try again shortly", l.bytes, to)
	}
	l.questions, l.bytes = append(l.questions, q), l.bytes+len(q.payload)
	b.pending[to] += len(q.payload)
	return nil
}

// run sends what is in a line until it is empty.
func (b *Batches[Req, Resp]) run(to raft.ServerAddress, l *line) {
	for questions := b.take(to, l); questions != nil; questions = b.take(to, l) {
		sent := make(chan struct{})
		b.wg.Go(func() {
			defer close(sent)
			b.send(to, questions)
		})
		late := time.NewTimer(patience)
		select {
		case <-sent:
		case <-late.C:
		}
		late.Stop()
	}
}

// take returns what goes into the next call. An empty line is closed.
func (b *Batches[Req, Resp]) take(to raft.ServerAddress, l *line) []question {
	b.mu.Lock()
	defer b.mu.Unlock()
	n, size := 0, 0
	for n < min(len(l.questions), batchCount) && (n == 0 || size+len(l.questions[n].payload) <= batchBytes) {
		size += len(l.questions[n].payload)
		n++
	}
	if n == 0 {
		delete(b.lines, to)
		return nil
	}
	out := l.questions[:n:n]
	l.questions, l.bytes = l.questions[n:], l.bytes-size
	return out
}

func (b *Batches[Req, Resp]) send(to raft.ServerAddress, questions []question) {
	ctx, cancel := context.WithTimeout(b.ctx, b.timeout)
	defer cancel()
	payloads := make([][]byte, len(questions))
	for i, q := range questions {
		payloads[i] = q.payload
	}
	answers, err := batch(b.method.Number).Call(ctx, b.peers, to, payloads)
	b.release(to, payloads)
	if err == nil && len(answers) != len(questions) {
		err = fmt.Errorf("broker %s returned %d responses to %d requests", to, len(answers), len(questions))
	}
	for i, q := range questions {
		if err != nil {
			q.answer <- outcome{err: err}
		} else {
			q.answer <- outcome{payload: answers[i]}
		}
	}
}

// release takes questions whose call has ended out of pending.
func (b *Batches[Req, Resp]) release(to raft.ServerAddress, payloads [][]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range payloads {
		b.pending[to] -= len(p)
	}
	if b.pending[to] == 0 {
		delete(b.pending, to)
	}
}

// Close ends the calls on their way, and waits for them. Those who asked get errors.
func (b *Batches[Req, Resp]) Close() {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.cancel()
	b.wg.Wait()
}
