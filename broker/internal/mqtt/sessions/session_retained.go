package sessions

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/fanout"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

// A session gets its own copy of each retained message, which waits until the client takes it. The copies count in the
// budget of the subscribers' queues. A message that does not fit is deferred: the session keeps only its place, and
// pauses its lookups. It loads the message again when the client's window is open and the front end has the memory to
// send it. The retained messages that a resumed session sends again are deferred from the start.

// memoryWait is how long a deferred message waits for the front end's memory.
const memoryWait = 30 * time.Second

var errNoMemory = api.Errorf(api.CodeThrottled, "the broker is temporarily short of memory for retained messages")

// loadRetained fetches retained messages until enough of them wait.
func (x *session) loadRetained(ctx context.Context) error {
	x.loading.Lock()
	defer x.loading.Unlock()
	for next := x.nextLookups(); len(next) > 0; next = x.nextLookups() {
		if err := x.service.inQuerySlot(ctx, func() error { return x.loadPages(ctx, next) }); err != nil {
			return err
		}
	}
	return nil
}

// loadPages runs in a query's slot, which bounds the pages that no budget counts yet.
func (x *session) loadPages(ctx context.Context, lookups []*lookup) error {
	pages, err := x.retainedPages(ctx, lookups)
	if err != nil {
		return err
	}
	for i, page := range pages {
		x.addRetained(lookups[i], page)
	}
	return nil
}

func (x *session) nextLookups() (next []*lookup) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.retainedBytes >= roundBytes || x.deferred != nil {
		return nil
	}
	for e := x.lookups.Front(); e != nil && len(next) < loadCount; e = e.Next() {
		next = append(next, e.Value.(*lookup))
	}
	return next
}

func (x *session) addRetained(l *lookup, page state.Page) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if e := x.searches[l.Filter]; e == nil || e.Value != l || x.deferred != nil {
		return
	}
	if l.from == "" {
		x.addRetainedStatistics(l)
	}
	for _, r := range page.Messages {
		if x.deferred != nil {
			l.from = r.Message.Topic
			return
		}
		if since, ok := l.Since[r.Ref.Partition]; ok && r.Ref.Offset >= since {
			continue // the subscription gets it from the log
		}
		o := x.queueRetained(l, r)
		if !x.subscriber.MayHold() {
			x.deferRetained(o)
		}
	}
	l.from = page.Next
	if l.from == "" {
		x.dropLookup(l.Filter)
	}
}

func (x *session) queueRetained(l *lookup, r *state.Retained) *outgoing {
	o := &outgoing{Item: fanout.Item{Message: r.Message, Ref: r.Ref, Retain: true}, retainedTopic: r.Message.Topic,
		loaded: true}
	o.Add(&l.Subscription.Subscription)
	x.first = append(x.first, o)
	x.countRetained(state.MessageBytes(r.Message))
	return o
}

func (x *session) countRetained(bytes int) {
	x.retainedBytes += bytes
	x.subscriber.Hold(bytes)
}

func (x *session) deferRetained(o *outgoing) {
	x.countRetained(-state.MessageBytes(o.Message))
	o.Message = nil
	o.loaded = false
	x.deferred = o
}

func (o *outgoing) isDeferred() bool { return !o.loaded && o.retainedTopic != "" }

// loadDeferred loads a deferred message, which the next round delivers.
func (x *session) loadDeferred(ctx context.Context, o *outgoing) error {
	reserved := memlimit.GateOf(ctx).Enter(ctx, memoryWait)
	if !reserved {
		return errNoMemory
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	m, err := x.read(ctx, o)
	if err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	o.Message = m
	o.loaded = true
	if o == x.deferred {
		x.deferred = nil
		x.countRetained(state.MessageBytes(m))
	}
	return nil
}
