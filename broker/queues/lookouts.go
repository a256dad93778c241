package queues

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// lookouts wakes the calls that wait for messages of a queue, in the order in which they came. However many of them
// wait on this broker, it asks each leader of the queue's partitions only once at a time.
type lookouts struct {
	mu sync.Mutex
	by map[api.QueueRef]*lookout
}

// lookout is for one queue. It exists while calls wait, and has one goroutine, which asks the leaders.
type lookout struct {
	waiting []chan struct{}
	untaken int           // messages that the calls which were woken last have yet to take
	taken   chan struct{} // gets a value when that has become 0
	notices chan int      // notice.Ready
	// emptySince is set while all leaders have reported no messages, and will report the next one.
	emptySince atomic.Pointer[time.Time]
}

// takeWithin is how long a lookout waits at most for woken calls to take their messages, before it asks again. The
// leader would name the same messages, and more calls would be woken for nothing.
const takeWithin = time.Millisecond

// readyWait is how long a leader watches for messages at first. That doubles up to readyWaitMax while none arrive.
const readyWait, readyWaitMax = 30 * time.Second, 8 * time.Minute

// wait returns when there may be messages for the caller, after atMost, when ctx ends, or when a change of the metadata
// makes gone true. It reports whether the reason was atMost.
func (l *lookouts) wait(
	ctx context.Context, q *Queues, ref api.QueueRef, atMost time.Duration, gone func() bool,
) (expired bool) {
	turn := make(chan struct{})
	o := l.enter(q, ref, turn)
	timer := time.NewTimer(atMost)
	defer timer.Stop()
waiting:
	for v := q.viewOf(ref.Queue); !gone(); v = q.viewOf(ref.Queue) {
		select {
		case <-turn:
			return false
		case <-v.changed:
		case <-timer.C:
			expired = true
			break waiting
		case <-ctx.Done():
			break waiting
		case <-q.route.Context.Done():
			break waiting
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(o.waiting, turn); i >= 0 {
		o.waiting = slices.Delete(o.waiting, i, i+1)
	}
	return expired
}

func (l *lookouts) enter(q *Queues, ref api.QueueRef, turn chan struct{}) *lookout {
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.by[ref]
	if o == nil {
		o = &lookout{taken: make(chan struct{}, 1), notices: make(chan int, 1)}
		l.by[ref] = o
		q.route.Go(func() { l.run(q, ref, o) })
	}
	o.waiting = append(o.waiting, turn)
	return o
}

// run asks until nobody waits.
func (l *lookouts) run(q *Queues, ref api.QueueRef, o *lookout) {
	for lastReady := time.Now(); ; {
		n, atMost := 0, min(readyWait+time.Since(lastReady), readyWaitMax)
		if q.route.Contain("queue wait", func() { n = q.awaitReady(ref, o, atMost) }) != nil {
			wake.Pause(q.route.Context, q.route.Patience())
		}
		if !l.pass(ref, o, n) || q.route.Context.Err() != nil {
			return
		}
		if n > 0 {
			lastReady = time.Now()
			select {
			case <-o.taken:
			case <-time.After(takeWithin):
			}
		}
	}
}

// pass wakes up to n calls, and reports whether others still wait. If none does, it removes the lookout.
func (l *lookouts) pass(ref api.QueueRef, o *lookout, n int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if o.wake(min(n, len(o.waiting))); len(o.waiting) == 0 {
		delete(l.by, ref)
	}
	return len(o.waiting) > 0
}

func (o *lookout) wake(n int) {
	o.emptySince.Store(nil)
	for _, turn := range o.waiting[:n] {
		close(turn)
	}
	o.waiting, o.untaken = slices.Delete(o.waiting, 0, n), n
}

// with calls f under the lock, if a queue has a lookout.
func (l *lookouts) with(ref api.QueueRef, f func(*lookout)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if o := l.by[ref]; o != nil {
		f(o)
	}
}

// wakeAll is for a subscription whose settings have changed.
func (l *lookouts) wakeAll(ref api.QueueRef) {
	l.with(ref, func(o *lookout) { o.wake(len(o.waiting)) })
}

// notify may drop a notice behind another one, since the lookout then asks all leaders again.
func (l *lookouts) notify(n notice) {
	l.with(n.QueueRef, func(o *lookout) {
		select {
		case o.notices <- n.Ready:
		default:
		}
	})
}

// took tells the lookout of a queue that a call has got so many messages.
func (l *lookouts) took(ref api.QueueRef, n int) {
	l.with(ref, func(o *lookout) {
		if o.untaken > 0 {
			if o.untaken -= n; o.untaken <= 0 {
				wake.Up(o.taken)
			}
		}
	})
}

// idleAfter is how long a subscription must have been empty before long polls rely on its watches alone.
const idleAfter = 5 * time.Second

func (l *lookouts) idle(ref api.QueueRef) (idle bool) {
	l.with(ref, func(o *lookout) {
		since := o.emptySince.Load()
		idle = since != nil && time.Since(*since) >= idleAfter
	})
	return idle
}

// retryEach limits the retries of all lookouts together to 10,000 a second.
const retryEach = 100 * time.Microsecond

func (l *lookouts) retryPause(q *Queues) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(q.route.Patience(), time.Duration(len(l.by))*retryEach)
}

// readyAnswer is a leader's answer to askReady.
type readyAnswer struct {
	n       int
	err     error
	watched bool // if n is 0, the leader will send a notice
}

// awaitReady asks all leaders of a queue, until one of them has messages, leaders change, or atMost has passed. It
// returns how many messages there are, as far as it knows.
func (q *Queues) awaitReady(ref api.QueueRef, o *lookout, atMost time.Duration) int {
	v := q.viewOf(ref.Queue)
	if len(v.leaders) == 1 && v.leaders[0] == q.route.ID { // as with most queues: that needs no further goroutine
		n, err := q.readyHere(q.route.Context, ref, v.changed, atMost)
		if err == nil {
			return n
		}
		v.leaders = nil
	}
	select {
	case <-o.notices: // of an earlier round
	default:
	}
	ctx, cancel := context.WithCancel(q.route.Context)
	defer cancel()
	timer := time.NewTimer(atMost)
	defer timer.Stop()
	if len(v.leaders) == 0 {
		timer.Reset(q.lookouts.retryPause(q))
	}
	answers := make(chan readyAnswer, len(v.leaders))
	for _, id := range v.leaders {
		q.route.Go(func() { _ = q.route.Contain("queue wait", func() { answers <- q.askReady(ctx, id, ref, atMost) }) })
	}
	for watching := 0; ; {
		select {
		case a := <-answers:
			if a.err != nil {
				timer.Reset(q.lookouts.retryPause(q))
			} else if a.n > 0 || !a.watched {
				return a.n
			} else if watching++; watching == len(v.leaders) {
				o.emptySince.Store(new(time.Now()))
			}
			continue
		case n := <-o.notices:
			return n
		case <-timer.C:
			q.checkView(ref.Queue)
		case <-v.changed:
		case <-ctx.Done():
		}
		return 0
	}
}

func (q *Queues) askReady(
	ctx context.Context, leader api.BrokerID, ref api.QueueRef, atMost time.Duration,
) (a readyAnswer) {
	req, addr := watchRequest{ref, q.route.ID, atMost}, metadata.ServerAddress(leader)
	switch a.watched = true; {
	case leader == q.route.ID:
		a.n, a.err = q.onWatch(ctx, req)
	case q.route.Metadata.Level() >= feature.FanOut:
		a.n, a.err = q.registrations.Call(ctx, addr, req)
	default:
		ctx, cancel := context.WithTimeout(ctx, readyWait+q.route.CallTimeout)
		defer cancel()
		a.watched = false
		a.n, a.err = methodReady.Call(ctx, q.route.Peers, addr, ref)
	}
	return a
}
