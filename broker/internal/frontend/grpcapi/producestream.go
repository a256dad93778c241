package grpcapi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/batching"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type produceServer = grpc.BidiStreamingServer[pb.ProduceRequest, pb.ProduceResponse]

// produceStream is one ProduceStream call. The handler's goroutine reads requests and hands them to the sequencer in
// order; one other goroutine sends the responses as they come. A request holds a slot and its bytes from before it is
// appended until its response was sent, so responses holds at most StreamInflight of them.
type produceStream struct {
	svc       *logService
	broker    api.Broker
	stream    produceServer
	slots     *semaphore.Weighted // requests in flight
	bytes     *semaphore.Weighted
	memory    server.Account // requests without an outcome; unread responses hold none of it
	responses *responseQueue
	batching  *batching.Controller
	// aborting ends the wait for responses: when the server aborts, or after a panic, which may have lost one.
	aborting context.Context
	abort    context.CancelFunc
}

func (s *logService) ProduceStream(stream produceServer) error {
	p := &produceStream{
		svc: s, broker: brokerOf(stream.Context()), stream: stream,
		slots:     semaphore.NewWeighted(int64(s.opts.StreamInflight)),
		bytes:     semaphore.NewWeighted(int64(s.opts.StreamInflightBytes)),
		memory:    server.Account{Budget: grpcdoor.ShareOf(stream.Context(), s.memory)},
		responses: newResponseQueue(),
		batching:  s.batching.NewController(),
	}
	p.aborting, p.abort = context.WithCancel(s.aborting)
	defer p.abort()
	defer p.memory.Close()
	return p.run()
}

func (p *produceStream) run() error {
	ctx, cancel := joinStop(p.stream.Context(), p.svc.stopping)
	defer cancel()
	sent := make(chan error, 1)
	go func() {
		err := p.sendAll()
		cancel() // a client that cannot be answered is not worth reading
		sent <- err
	}()
	recvErr := p.readAll(ctx)
	// Every request holds a slot until it is answered: having them all means that nothing is in flight. A server that
	// ends does not wait for that: an append may be without an outcome for as long as its partition is without a
	// quorum.
	if p.slots.Acquire(p.aborting, int64(p.svc.opts.StreamInflight)) == nil {
		p.responses.close()
	}
	sendErr := <-sent
	if recvErr != nil {
		return toStatus(p.svc.orStopping(recvErr))
	}
	return sendErr
}

// sendAll answers until responses is closed, or the server ends. After an error it goes on taking responses, to free
// their slots.
func (p *produceStream) sendAll() error {
	var failed error
	var batch []sentResponse
	for open := true; open; {
		select {
		case <-p.responses.ready:
		case <-p.aborting.Done():
			return p.aborting.Err()
		}
		batch, open = p.responses.take(batch)
		for _, r := range batch {
			if failed == nil {
				pause := p.batching.Answered(r.arrived)
				r.msg.ThrottleMs = max(r.msg.ThrottleMs, server.ThrottleMillis(pause))
				failed = p.stream.Send(r.msg)
			}
			p.bytes.Release(r.bytes)
			p.slots.Release(1)
		}
		clear(batch)
	}
	return failed
}

// readAll takes requests until the client has sent its last one (nil) or the stream or server ends.
// Recv itself only ends with the stream's context, so a goroutine reads ahead by one message.
// A limited server does not read ahead, because a message is charged only until the next Recv.
func (p *produceStream) readAll(ctx context.Context) error {
	turn := make(chan struct{}, 1)
	defer close(turn)
	requests := recvLoop(ctx, func() (*pb.ProduceRequest, error) {
		if p.svc.limited {
			if _, open := <-turn; !open {
				return nil, io.EOF
			}
		}
		return p.stream.Recv()
	})
	for {
		if p.svc.limited && server.Pause(ctx, p.broker.Throttled(api.UsesProduce)) {
			turn <- struct{}{}
		}
		select {
		case r := <-requests:
			if errors.Is(r.err, io.EOF) {
				return nil
			}
			if r.err != nil {
				return r.err
			}
			if err := p.accept(ctx, r.msg); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// accept takes one request in. An error is the stream's end, not the request's failure.
func (p *produceStream) accept(ctx context.Context, req *pb.ProduceRequest) error {
	if !server.Pause(ctx, p.broker.Throttled(api.UsesProduce)) {
		return ctx.Err()
	}
	id, size := req.GetCorrelationId(), min(int64(requestBytes(req)), int64(p.svc.opts.StreamInflightBytes))
	if err := p.slots.Acquire(ctx, 1); err != nil {
		return err
	}
	if err := p.bytes.Acquire(ctx, size); err != nil {
		p.slots.Release(1)
		return err
	}
	if err := p.memory.Reserve(ctx, size, maxAppendWait); err != nil {
		p.slots.Release(1)
		return cmp.Or(ctx.Err(), err)
	}
	var observed batching.Request
	observed.Add(int(size))
	p.batching.Arrived(observed)
	arrived := time.Now()
	respond := func(m *pb.ProduceResponse) {
		p.memory.Release(size)
		m.ThrottleMs = server.ThrottleMillis(p.broker.Throttled(api.UsesProduce))
		p.responses.add(sentResponse{m, size, arrived})
	}
	done := p.broker.Busy()
	a, err := p.svc.toAppend(req)
	done()
	if err != nil {
		respond(toProduceError(id, err))
		return nil
	}
	// The append's time is its own: it goes on when the client hangs up, as its batch may be in the log already.
	actx, cancel := context.WithTimeout(p.svc.aborting, p.svc.appendTimeout(req.GetTimeoutMs()))
	p.broker.AppendAsync(actx, a, func(res api.AppendResult, err error) {
		cancel()
		caught := p.svc.recovery.Run(ctx, "Produce result", func() {
			if err != nil {
				respond(toProduceError(id, err))
				return
			}
			respond(toProduced(id, res))
		})
		if caught != nil {
			p.abort()
		}
	})
	return nil
}

func requestBytes(req *pb.ProduceRequest) int {
	n := len(req.GetBatch())
	for _, r := range req.GetRecords().GetRecords() {
		n += len(r.Key) + len(r.Value) + 64
	}
	return n
}

type received[T any] struct {
	msg *T
	err error
}

// recvLoop reads a stream until its first error, which is delivered too, or until ctx is done. gRPC ends Recv when the
// handler returns, so the goroutine ends soon after it.
func recvLoop[T any](ctx context.Context, recv func() (*T, error)) <-chan received[T] {
	ch := make(chan received[T])
	go func() {
		for {
			m, err := recv()
			select {
			case ch <- received[T]{m, err}:
			case <-ctx.Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	return ch
}
