package service

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// commandBytes is up to where events are combined into one command; a single event may be larger.
const commandBytes = 1 << 20

// Queue combines the events that wait into one command after the other. While one is on its way the next collects:
// nothing waits when it is idle, and under load a command carries the events of many callers. Events keep their order,
// since one command is under way at a time.
//
// The service's Machine answers a command with a []R, one result for each event.
type Queue[R any] struct {
	t     *Term
	limit QueueLimits
	// encode makes a command of events. The proposer calls it, just before it proposes.
	encode func(events [][]byte) []byte
	wake   chan struct{}
	// sending are the events that the proposer has taken and not answered. After a panic, close fails them.
	sending []*pending[R]
	warning *pool.Warning

	mu     sync.Mutex
	events []*pending[R]
	bytes  int
	shares pool.Shares[*pending[R]] // of the events that have a holder
	closed bool
}

// QueueLimits bound what a Queue takes.
type QueueLimits struct {
	EventBytes     int           // of one event
	QueueBytes     int           // of all that wait; more is refused with CodeThrottled
	ProposeTimeout time.Duration // of one command
	Logger         hclog.Logger  // is warned when an event is refused; nil: none
}

// pending is one event on its way. done is called once, on the proposer's goroutine, and must not block.
type pending[R any] struct {
	event  []byte
	done   func(R, *api.Error)
	holder pool.Holder[*pending[R]] // the zero value for an event of the broker itself
}

// NewQueue starts a queue that ends with the term.
func NewQueue[R any](t *Term, limit QueueLimits, encode func(events [][]byte) []byte) *Queue[R] {
	q := &Queue[R]{t: t, limit: limit, encode: encode, wake: make(chan struct{}, 1)}
	if limit.Logger != nil {
		q.warning = pool.NewWarning(limit.Logger, QueuePoolName)
	}
	t.Go(q.run)
	return q
}

// Propose replicates an event and waits for its result. An error says that there is none (yet): after a timeout the
// event may still happen.
func (q *Queue[R]) Propose(ctx context.Context, event []byte) (R, error) {
	return q.ProposeIf(ctx, event, nil)
}

// ProposeIf is Propose, unless check returns an error. No other event is queued between check and this one. check must
// not block; nil: there is none.
func (q *Queue[R]) ProposeIf(ctx context.Context, event []byte, check func() error) (R, error) {
	return q.ProposeThen(ctx, event, check, func() {})
}

// ProposeThen is ProposeIf that calls then once, when the event has its result or has failed. That may be after a
// timeout has ended the call. then must not block.
func (q *Queue[R]) ProposeThen(ctx context.Context, event []byte, check func() error, then func()) (R, error) {
	type outcome struct {
		res R
		err *api.Error
	}
	var none R
	ch := make(chan outcome, 1)
	done := func(res R, err *api.Error) {
		then()
		ch <- outcome{res, err}
	}
	if err := q.add(ctx, event, check, done); err != nil {
		then()
		return none, err
	}
	select {
	case o := <-ch:
		if o.err != nil {
			return none, o.err
		}
		return o.res, nil
	case <-q.t.Panicked():
		return none, q.t.Ended()
	case <-ctx.Done():
		return none, TimedOut(ctx)
	}
}

// TimedOut is the error for a caller whose context has ended.
func TimedOut(ctx context.Context) *api.Error {
	return api.Errorf(api.CodeRequestTimedOut, "the request timed out: %w", ctx.Err())
}

// Add queues an event. Unless it returns an error, done will be called once, on the proposer's goroutine; it must not
// block.
func (q *Queue[R]) Add(event []byte, done func(R, *api.Error)) error {
	return q.AddFor(context.Background(), event, done)
}

// AddFor is Add for a client's call. The context only names who is charged: see OnBehalf.
func (q *Queue[R]) AddFor(ctx context.Context, event []byte, done func(R, *api.Error)) error {
	return q.add(ctx, event, nil, done)
}

// AddNext queues a small event in front of all that wait; nobody hears of its result. Only the done of an event that
// has succeeded may call it. No command is on its way then, so the event meets the state that done has seen.
func (q *Queue[R]) AddNext(event []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.events = slices.Insert(q.events, 0, &pending[R]{event: event, done: func(R, *api.Error) {}})
	q.bytes += len(event)
}

func (q *Queue[R]) add(ctx context.Context, event []byte, check func() error, done func(R, *api.Error)) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if check != nil {
		if err := check(); err != nil {
			return err
		}
	}
	switch {
	case q.closed:
		return q.t.Ended()
	case len(event) > q.limit.EventBytes:
		return api.Errorf(api.CodeMessageTooLarge, "%s: a request of %d bytes exceeds the limit of %d",
			q.t.partition.Name(), len(event), q.limit.EventBytes)
	case q.bytes+len(event) > q.limit.QueueBytes:
		q.warning.Log("partition", q.t.partition.Name())
		return api.Errorf(api.CodeThrottled, "%s: the coordinator has %d bytes waiting; try again",
			q.t.partition.Name(), q.bytes)
	}
	p := &pending[R]{event: event, done: done}
	if err := q.charge(ctx, p); err != nil {
		return err
	}
	q.events = append(q.events, p)
	q.bytes += len(event)
	wake.Up(q.wake)
	return nil
}

func (q *Queue[R]) run() {
	defer q.close()
	for {
		select {
		case <-q.t.ctx.Done():
			return
		case <-q.wake:
		}
		for batch := q.take(); len(batch) > 0; batch = q.take() {
			q.send(batch)
		}
	}
}

// take removes as many events as go into one command, at least one if there is any.
func (q *Queue[R]) take() []*pending[R] {
	q.mu.Lock()
	defer q.mu.Unlock()
	n, size := 0, 0
	for n < len(q.events) && (n == 0 || size+len(q.events[n].event) <= commandBytes) {
		size += len(q.events[n].event)
		q.discharge(q.events[n])
		n++
	}
	batch := q.events[:n:n]
	q.events = q.events[n:]
	if len(q.events) == 0 {
		q.events = nil
	}
	q.bytes -= size
	return batch
}

func (q *Queue[R]) send(batch []*pending[R]) {
	events := make([][]byte, len(batch))
	for i, p := range batch {
		events[i] = p.event
	}
	q.sending = batch
	results, err := q.propose(events)
	for i, p := range batch {
		q.sending = batch[i+1:]
		if err != nil {
			var none R
			p.done(none, err)
		} else {
			p.done(results[i], nil)
		}
	}
	q.sending = nil
}

func (q *Queue[R]) propose(events [][]byte) ([]R, *api.Error) {
	if q.t.Over() {
		return nil, q.t.Ended()
	}
	ctx, cancel := context.WithTimeout(q.t.ctx, q.limit.ProposeTimeout)
	defer cancel()
	v, err := q.t.partition.Propose(ctx, q.encode(events))
	if err != nil {
		return nil, q.t.proposeError(err)
	}
	switch v := v.(type) {
	case []R:
		if len(v) == len(events) {
			return v, nil
		}
	case error:
		return nil, api.Errorf(api.CodeCoordinatorNotAvailable, "%s: %w", q.t.partition.Name(), v)
	}
	return nil, api.Errorf(api.CodeInternal, "%s: a command returned a result of type %T", q.t.partition.Name(), v)
}

// proposeError maps a failed proposal to what a caller can act on. All outcomes are retriable, as a service's events do
// no harm if the first attempt got through after all.
func (t *Term) proposeError(err error) *api.Error {
	name := t.partition.Name()
	if t.ctx.Err() != nil {
		return api.Errorf(api.CodeNotCoordinator, "%s: this broker is no longer the coordinator: %w", name, err)
	}
	var e *api.Error
	if !errors.As(err, &e) {
		return api.Errorf(api.CodeCoordinatorNotAvailable, "%s: the coordinator cannot write: %w", name, err)
	}
	code := e.Code
	switch code {
	case api.CodeNotLeader:
		code = api.CodeNotCoordinator
	case api.CodeStorageFull, api.CodeThrottled, api.CodeMessageTooLarge:
	default:
		code = api.CodeCoordinatorNotAvailable
	}
	mapped := api.Errorf(code, "%s: the coordinator cannot write: %w", name, err)
	mapped.Leader = e.Leader
	return mapped
}

// close fails what still waits.
func (q *Queue[R]) close() {
	q.mu.Lock()
	rest := q.events
	q.events, q.closed = nil, true
	q.mu.Unlock()
	for _, p := range slices.Concat(q.sending, rest) {
		var none R
		p.done(none, q.t.Ended())
	}
}
