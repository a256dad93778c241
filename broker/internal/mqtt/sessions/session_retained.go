package sessions

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt/fanout"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

// A session gets its own copy of each retained message, which waits until the client takes it. While one is deferred
// (session_memory.go), the session pauses its lookups.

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
			x.omit(o)
			x.deferred = o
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
	x.hold(o)
	return o
}
