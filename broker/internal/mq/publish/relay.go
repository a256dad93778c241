package publish

import (
	"context"
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// enqueueRequest carries messages for the volatile queues of one broker.
type enqueueRequest struct {
	from           api.BrokerID
	stream, serial uint64 // stream differs for each start of the sender; serial ascends with its requests
	messages       []relayed
}

type relayed struct {
	queue   mq.Name
	id      mq.QueueID
	delay   time.Duration
	message []byte
	bcc     []string
}

// failure is the outcome of a message that was not enqueued.
type failure struct {
	index, refusal int
	text           string
}

var methodEnqueue = calls.Method[enqueueRequest, []failure]{
	Number: peercall.MessagingEnqueue,
	Request: func(f *calls.Fields, r *enqueueRequest) {
		calls.Int(f, &r.from)
		calls.Uint(f, &r.stream)
		calls.Uint(f, &r.serial)
		calls.List(f, &r.messages, func(f *calls.Fields, m *relayed) {
			calls.String(f, &m.queue.VHost)
			calls.String(f, &m.queue.Name)
			idFields(f, &m.id)
			calls.Int(f, &m.delay)
			calls.Bytes(f, &m.message)
			calls.List(f, &m.bcc, calls.String[string])
		})
	},
	Response: calls.ListOf(func(f *calls.Fields, r *failure) {
		calls.Int(f, &r.index)
		calls.Int(f, &r.refusal)
		calls.String(f, &r.text)
	}),
}

// relay sends the entries of an outbox to the broker that holds their volatile queues, one request at a time.
type relay struct {
	s *Service
	o *outbox
}

func (r *relay) drain() {
	for entries := r.s.take(r.o, 0, batchBytes); entries != nil; entries = r.s.take(r.o, 0, batchBytes) {
		failures, err := r.call(entries)
		next := 0
		for _, f := range failures {
			if f.index >= next && f.index < len(entries) {
				r.s.finish(r.o, entries[next:f.index], nil)
				next = f.index + 1
				r.s.finish(r.o, entries[f.index:next], mq.Refuse(mq.Refusal(f.refusal), "%s", f.text))
			}
		}
		if r.s.finish(r.o, entries[next:], err); err != nil {
			r.s.finish(r.o, r.s.take(r.o, 0, math.MaxInt), err)
		}
	}
}

// call retries up to patience, or until the queues have ended with their broker's lease.
func (r *relay) call(entries []entry) ([]failure, error) {
	router := r.s.cfg.Route
	done, err := r.s.awaitTurn(r.o.home, router.Metadata.Level())
	if err != nil {
		return nil, err
	}
	defer done()
	req := enqueueRequest{
		from: router.ID, stream: r.s.stream, serial: r.s.serial.Add(1), messages: make([]relayed, len(entries)),
	}
	for i, e := range entries {
		encoded := mq.AppendMessage(make([]byte, 0, e.size), e.message)
		req.messages[i] = relayed{e.Queue.Name, e.Queue.ID, e.Delay, encoded, e.message.BCC}
	}
	ctx, cancel := context.WithTimeout(r.s.ctx, patience)
	defer cancel()
	var failures []failure
	rule := route.LeaderCall{Idempotent: true, AlsoRetry: func(err error) bool { return mq.RefusalOf(err) == 0 }}
	err = router.Repeat(ctx, &rule, func() (err error) {
		failures, err = r.attempt(ctx, req)
		return err
	})
	return failures, err
}

// attempt sends a request once. It returns a refusal only if the queues are lost.
func (r *relay) attempt(ctx context.Context, req enqueueRequest) ([]failure, error) {
	router := r.s.cfg.Route
	ctx, cancel := context.WithTimeout(ctx, router.CallTimeout)
	defer cancel()
	failures, err := methodEnqueue.Call(ctx, router.Peers, metadata.ServerAddress(r.o.home), req)
	if err != nil && !r.s.cfg.Directory.Leased(r.o.home) {
		return nil, mq.Refuse(mq.NotFound, "the queue was lost with broker %d", r.o.home)
	}
	return failures, router.CallError(err, nil)
}

// awaitTurn waits until a relay may send a request to a broker. The caller calls done when the request has an outcome.
//
// Below feature.TenantRelays the receiver may remember only one request for all tenants. It would then apply a retry
// twice, or drop a request that was overtaken. So all relays to that broker take turns.
func (s *Service) awaitTurn(home api.BrokerID, level feature.Level) (done func(), err error) {
	if level >= feature.TenantRelays {
		return func() {}, nil
	}
	known, _ := s.turns.LoadOrStore(home, make(chan struct{}, 1))
	turn := known.(chan struct{})
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-time.After(patience):
		return nil, api.Errorf(api.CodeLeaderNotAvailable, "broker %d has not accepted earlier messages yet", home)
	case <-s.ctx.Done():
		return nil, errClosed
	}
}
