package publish

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// enqueueRequest carries messages for the volatile queues of one broker.
type enqueueRequest struct {
	from           api.BrokerID
	stream, serial uint64 // stream differs for each start of the sender; serial counts its requests
	messages       []relayed
}

type relayed struct {
	queue   mq.Name
	id      mq.QueueID
	delay   time.Duration
	message []byte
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
	s              *Service
	o              *outbox
	stream, serial uint64
}

func newRelay(s *Service, o *outbox) *relay { return &relay{s: s, o: o, stream: rand.Uint64()} }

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
	r.serial++
	req := enqueueRequest{from: router.ID, stream: r.stream, serial: r.serial, messages: make([]relayed, len(entries))}
	for i, e := range entries {
		req.messages[i] = relayed{e.Queue.Name, e.Queue.ID, e.Delay, mq.AppendMessage(make([]byte, 0, e.size), e.message)}
	}
	for since := time.Now(); ; {
		pause := router.WatchLeaders()
		ctx, cancel := context.WithTimeout(r.s.ctx, router.CallTimeout)
		failures, err := methodEnqueue.Call(ctx, router.Peers, metadata.ServerAddress(r.o.home), req)
		cancel()
		if err != nil && !r.s.cfg.Directory.Leased(r.o.home) {
			return nil, mq.Refuse(mq.NotFound, "the queue was lost with broker %d", r.o.home)
		}
		if err == nil || time.Since(since) > patience || !pause(r.s.ctx) {
			return failures, router.CallError(err, nil)
		}
	}
}

// inbox remembers the last request of another broker, so that a retry or a late attempt enqueues nothing.
type inbox struct {
	turn           chan struct{} // a lock, which is held while the directory catches up
	stream, serial uint64
	failures       []failure
}

func (s *Service) onEnqueue(ctx context.Context, req enqueueRequest) ([]failure, error) {
	known, _ := s.inboxes.LoadOrStore(req.from, &inbox{turn: make(chan struct{}, 1)})
	in := known.(*inbox)
	select {
	case in.turn <- struct{}{}:
		defer func() { <-in.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if req.stream == in.stream && req.serial <= in.serial {
		return slices.Clone(in.failures), nil
	}
	var failures []failure
	for i, r := range req.messages {
		m, _, err := mq.ParseMessage(slices.Clone(r.message)) // a queued body must not keep the whole request in memory
		if err == nil {
			err = s.enqueue(r.queue, r.id, mq.Arrival{Message: m, Delay: r.delay})
		}
		if err != nil {
			failures = append(failures, failure{i, int(mq.RefusalOf(err)), err.Error()})
		}
	}
	in.stream, in.serial, in.failures = req.stream, req.serial, failures
	return slices.Clone(failures), nil
}

// enqueue adds a message to a volatile queue of this broker, unless another queue has taken its name.
func (s *Service) enqueue(name mq.Name, id mq.QueueID, a mq.Arrival) error {
	q, err := s.cfg.Directory.Queue(s.ctx, name)
	if err == nil && (id == q.ID || id == mq.QueueID{}) {
		err = s.cfg.Homes.Enqueue(q, []mq.Arrival{a})[0]
	}
	return unlessDeleted(err)
}

// unlessDeleted treats a message for a deleted queue as if it had arrived just before the deletion.
func unlessDeleted(err error) error {
	if err != nil && mq.RefusalOf(err) == mq.NotFound {
		return nil
	}
	return err
}
