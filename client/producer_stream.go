package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// request is one batch on its way to a broker.
type request struct {
	owner   *partitionProducer
	batch   *batch
	attempt int
	message *pb.ProduceRequest
	// lent is the batch in the message, if its memory is to be used again: a reference that gRPC gets with the message.
	// A request that is not sent keeps it, and the memory is left to the garbage collector.
	lent mem.Buffer
	// unsent is set before the answer if gRPC has not got the request and never will.
	unsent bool
}

// toSend is what the stream sends.
func (r *request) toSend() any {
	if r.lent != nil {
		return &lentRequest{r.message, r.lent}
	}
	return r.message
}

func (r *request) answer(resp *pb.ProduceResponse, err error) {
	r.owner.post(answer{batch: r.batch, attempt: r.attempt, response: resp, err: err, unsent: r.unsent})
}

// streamSet holds one stream for each broker that a producer sends to.
type streamSet struct {
	ctx  context.Context
	pool *pool
	wg   *sync.WaitGroup
	// quiet has the pauses that brokers have asked of this producer. They do not delay the client's other producers.
	quiet quiet

	mu      sync.Mutex
	streams map[string]*produceStream
}

func newStreamSet(ctx context.Context, p *pool, wg *sync.WaitGroup) *streamSet {
	return &streamSet{ctx: ctx, pool: p, wg: wg, streams: make(map[string]*produceStream)}
}

// send hands a request to the broker's stream. Every request gets exactly one answer, by owner.post.
func (s *streamSet) send(addr string, r *request) {
	st, err := s.get(addr)
	if err == nil {
		err = st.enqueue(r)
	}
	if err != nil {
		r.unsent = true
		r.answer(nil, err)
	}
}

func (s *streamSet) get(addr string) (*produceStream, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st := s.streams[addr]; st != nil {
		return st, nil
	}
	cn, err := s.pool.get(addr)
	if err != nil {
		return nil, err
	}
	st := &produceStream{set: s, conn: cn, wake: make(chan struct{}, 1), pending: make(map[uint64]*request)}
	st.ctx, st.cancel = context.WithCancel(s.ctx)
	s.streams[addr] = st
	s.wg.Go(st.write)
	return st, nil
}

// cut breaks the stream on which a batch is in flight.
func (s *streamSet) cut(b *batch, err error) {
	s.mu.Lock()
	var hit *produceStream
	for _, st := range s.streams {
		if st.has(b) {
			hit = st
		}
	}
	s.mu.Unlock()
	if hit != nil {
		hit.fail(err)
	}
}

func (s *streamSet) drop(st *produceStream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.streams[st.conn.addr] == st {
		delete(s.streams, st.conn.addr)
	}
}

// produceStream is one ProduceStream call: a goroutine that writes and one that reads. When either fails, all requests
// without an answer are answered with the error and the stream is dropped; the next request opens another.
type produceStream struct {
	set    *streamSet
	conn   *conn
	wake   chan struct{} // capacity 1: there is something to write
	ctx    context.Context
	cancel context.CancelFunc

	mu      sync.Mutex
	last    uint64     // correlation ID
	waiting []*request // for the writer; the producer's buffer bounds what is in them
	pending map[uint64]*request
	broken  error
}

// enqueue registers a request and passes it to the writer. It waits for nobody: a partition whose goroutine stood still
// for a frozen broker would not find the next leader. If it fails, the request has got no answer.
func (st *produceStream) enqueue(r *request) error {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.broken != nil {
		return st.broken
	}
	st.last++
	r.message.CorrelationId = st.last
	st.pending[st.last] = r
	st.waiting = append(st.waiting, r)
	wakeUp(st.wake)
	return nil
}

func (st *produceStream) has(b *batch) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, r := range st.pending {
		if r.batch == b {
			return true
		}
	}
	return false
}

// write opens the stream and is the only one to send on it.
func (st *produceStream) write() {
	stream, err := st.conn.log.ProduceStream(st.ctx, forceProduceCodec())
	if err != nil {
		st.fail(toError(context.Background(), "Produce", err))
		return
	}
	st.set.wg.Go(func() { st.read(stream) })
	var requests []*request
	for {
		select {
		case <-st.ctx.Done():
			return
		case <-st.wake:
		}
		st.mu.Lock()
		requests, st.waiting = st.waiting, requests[:0]
		st.mu.Unlock()
		for i, r := range requests {
			requests[i] = nil // the slice is used again
			if stream.SendMsg(r.toSend()) != nil {
				return // the reader learns why
			}
		}
	}
}

func (st *produceStream) read(stream grpc.BidiStreamingClient[pb.ProduceRequest, pb.ProduceResponse]) {
	for {
		resp, err := stream.Recv()
		if err != nil {
			st.fail(streamError(context.Background(), "Produce", err))
			return
		}
		if resp.ThrottleMs > 0 {
			st.set.quiet.keep(quietKey{addr: st.conn.addr}, time.Duration(resp.ThrottleMs)*time.Millisecond)
		}
		st.mu.Lock()
		r := st.pending[resp.CorrelationId]
		delete(st.pending, resp.CorrelationId)
		st.mu.Unlock()
		if r != nil {
			r.answer(resp, nil)
		}
	}
}

// fail ends the stream, once, and answers all that is pending. What befalls a stream is no verdict on a batch, so the
// batches may be tried again. The exception is a message above the broker's limit, which ends the stream, too. gRPC
// does not say which it was, but if any was too large, the largest is.
func (st *produceStream) fail(err error) {
	var e *Error
	if errors.As(err, &e) && e.Code != CodeMessageTooLarge {
		e.Retriable = true
	}
	st.mu.Lock()
	if st.broken != nil {
		st.mu.Unlock()
		return
	}
	st.broken = err
	pending := st.pending
	for _, r := range st.waiting {
		r.unsent = true
	}
	st.pending, st.waiting = nil, nil
	st.mu.Unlock()
	st.cancel()
	st.set.drop(st)
	if CodeOf(err) == CodeUnavailable {
		st.set.pool.doubt(st.conn.addr)
	}
	others := err
	if CodeOf(err) == CodeMessageTooLarge {
		others = &Error{Op: "Produce", Code: CodeUnavailable, Message: "the stream closed because a message is too large",
			Retriable: true, Partition: -1}
	}
	largest := largestOf(pending)
	for _, r := range pending {
		if r == largest {
			r.answer(nil, err)
		} else {
			r.answer(nil, others)
		}
	}
}

// largestOf returns the request with the largest batch, nil if there is none.
func largestOf(pending map[uint64]*request) (largest *request) {
	for _, r := range pending {
		if largest == nil || len(r.message.GetBatch()) > len(largest.message.GetBatch()) {
			largest = r
		}
	}
	return largest
}
