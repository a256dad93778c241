package queues

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// A broker serves only a few hundred calls of its peers at a time, so no call stays open for a waiting receiver
// (feature.FanOut). The receiver's broker registers a watch with each leader, and the leader calls back once.
var (
	methodWatch = calls.Method[watchRequest, int]{Number: peercall.QueuesWatch, Request: watchFields,
		Response: calls.Int[int]}
	methodNotice = calls.Method[notice, struct{}]{Number: peercall.QueuesNotice, Request: noticeFields,
		Response: calls.Nothing}
)

// watchesMax bounds the queues and subscriptions that are watched at one leader. Receivers of further ones poll.
const watchesMax = 250_000

type watchRequest struct {
	api.QueueRef
	From api.BrokerID
	For  time.Duration
}

// notice ends a watch. Ready is 0 if the broker no longer leads the queue.
type notice struct {
	api.QueueRef
	Ready int
}

func watchFields(f *calls.Fields, r *watchRequest) {
	queueRefFields(f, &r.QueueRef)
	calls.Int(f, &r.From)
	calls.Int(f, &r.For)
}

func noticeFields(f *calls.Fields, n *notice) {
	queueRefFields(f, &n.QueueRef)
	calls.Int(f, &n.Ready)
}

// watches are the registrations at this leader. Each has one goroutine, whichever brokers share it.
type watches struct {
	mu sync.Mutex
	by map[api.QueueRef]*watch
}

type watch struct {
	brokers []api.BrokerID
	until   time.Time
}

// onWatch returns how many messages are ready here. If there are none, it registers the watch.
func (q *Queues) onWatch(_ context.Context, req watchRequest) (int, error) {
	list, err := q.ledHere(req.Queue)
	n := 0
	for _, p := range list {
		ready, _, _ := p.Ready(req.Subscription) // the watch notices a lost leadership
		n += ready
	}
	if n > 0 || err != nil {
		return n, err
	}
	until := time.Now().Add(min(req.For, readyWaitMax))
	q.watches.mu.Lock()
	defer q.watches.mu.Unlock()
	w := q.watches.by[req.QueueRef]
	if w == nil {
		if len(q.watches.by) >= watchesMax {
			return 0, api.Errorf(api.CodeThrottled, "broker %d already watches %d subscriptions", q.route.ID, watchesMax)
		}
		w = &watch{}
		q.watches.by[req.QueueRef] = w
		q.route.Go(func() { q.runWatch(req.QueueRef, w) })
	}
	if !slices.Contains(w.brokers, req.From) {
		w.brokers = append(w.brokers, req.From)
	}
	if until.After(w.until) {
		w.until = until
	}
	return 0, nil
}

// remaining returns how long a watch goes on. It removes a watch that is done or has expired.
func (ws *watches) remaining(ref api.QueueRef, done bool) time.Duration {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if left := time.Until(ws.by[ref].until); left > 0 && !done {
		return left
	}
	delete(ws.by, ref)
	return 0
}

func (q *Queues) runWatch(ref api.QueueRef, w *watch) {
	ctx, n, done := q.route.Context, 0, false
	for left := q.watches.remaining(ref, done); left > 0; left = q.watches.remaining(ref, done) {
		var err error
		panicked := q.route.Contain("queue wait", func() {
			n, err = q.readyHere(ctx, ref, q.viewOf(ref.Queue).changed, left)
		})
		if panicked != nil {
			wake.Pause(ctx, q.route.Patience())
		}
		done = n > 0 || err != nil || ctx.Err() != nil
	}
	if !done || ctx.Err() != nil {
		return
	}
	for _, id := range w.brokers {
		if id == q.route.ID {
			q.lookouts.notify(notice{ref, n})
		} else {
			q.route.Go(func() { q.sendNotice(id, notice{ref, n}, w.until) })
		}
	}
}

// sendNotice retries until the broker would have registered again by itself.
func (q *Queues) sendNotice(to api.BrokerID, n notice, until time.Time) {
	ctx := q.route.Context
	for began := time.Now(); time.Now().Before(until); {
		_, err := q.notices.Call(ctx, metadata.ServerAddress(to), n)
		if err == nil || !wake.Pause(ctx, q.route.Patience()+min(time.Since(began)/8, readyWait)) {
			return
		}
	}
}

func (q *Queues) onNotice(_ context.Context, n notice) (struct{}, error) {
	q.lookouts.notify(n)
	return struct{}{}, nil
}

// onReady serves brokers below feature.FanOut, which keep a call open for each queue.
func (q *Queues) onReady(ctx context.Context, ref api.QueueRef) (int, error) {
	return q.readyHere(ctx, ref, q.viewOf(ref.Queue).changed, readyWait)
}

// readyHere returns as soon as partitions that are led here have messages. It returns 0 after atMost, and when changed
// is closed: this broker may lead other partitions then.
func (q *Queues) readyHere(
	ctx context.Context, ref api.QueueRef, changed <-chan struct{}, atMost time.Duration,
) (int, error) {
	until := time.Now().Add(atMost)
	for more := true; more && time.Now().Before(until); {
		list, err := q.ledHere(ref.Queue)
		if err != nil {
			return 0, err
		}
		news := make(chan struct{}, 1)
		n, next, unwatch := 0, until, []func(){}
		for _, p := range list {
			unwatch = append(unwatch, p.Watch(ref.Subscription, news)) // before the look, so that nothing is missed
			ready, soonest, err := p.Ready(ref.Subscription)
			if err == nil && !soonest.IsZero() && soonest.Before(next) {
				next = soonest
			}
			n += ready
		}
		if n == 0 {
			timer := time.NewTimer(time.Until(next))
			select {
			case <-news:
			case <-timer.C:
			case <-changed:
				more = false
			case <-ctx.Done():
				more = false
			}
			timer.Stop()
		}
		for _, cancel := range unwatch {
			cancel()
		}
		if n > 0 {
			return n, nil
		}
	}
	return 0, nil
}
