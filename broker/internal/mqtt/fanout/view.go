package fanout

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

// view is a set of partitions, and the subscribers that have a cursor in each. The hub's lock guards it.
type view struct {
	named       string // the filter of a named topic, or empty for the partitions of the rules
	feeds       map[api.PartitionID]*feed
	subscribers map[*Subscriber]int // counts the subscriptions
}

// viewOf returns the key of the view that a subscription reads.
func viewOf(sub *state.Subscription) string {
	if sub.Since.Named() {
		return sub.Filter
	}
	return ""
}

// enter counts subscriptions of a subscriber. With the first ones, it gets its cursors.
func (h *Hub) enter(key string, s *Subscriber, subscriptions int) {
	v := h.views[key]
	if v == nil {
		v = &view{named: key, feeds: map[api.PartitionID]*feed{}, subscribers: map[*Subscriber]int{}}
		h.views[key] = v
	}
	v.subscribers[s] += subscriptions
	if v.subscribers[s] > subscriptions {
		return
	}
	h.updateFeeds(v)
	for _, f := range v.feeds {
		if f.live != nil {
			s.open(f)
		}
	}
}

// exit undoes enter for one subscription.
func (h *Hub) exit(key string, s *Subscriber) {
	v := h.views[key]
	v.subscribers[s]--
	if v.subscribers[s] > 0 {
		return
	}
	for _, f := range v.feeds {
		if c := s.cursors[f]; c != nil {
			c.leave()
			delete(s.cursors, f)
		}
	}
	s.stopped = slices.DeleteFunc(s.stopped, func(c *cursor) bool { return c.feed.view == v })
	delete(v.subscribers, s)
	if len(v.subscribers) == 0 {
		h.updateFeeds(v)
		delete(h.views, key)
	}
}

// advanceToLive raises offsets to those that the live scans have reached.
func (v *view) advanceToLive(offsets state.Positions) {
	for id, f := range v.feeds {
		if f.live != nil {
			offsets[id] = max(offsets[id], f.live.offset)
		}
	}
}

func (h *Hub) sourcesOf(v *view) rules.Sources {
	switch {
	case len(v.subscribers) == 0:
		return nil
	case v.named != "":
		return h.cfg.Named(h.tenant, v.named)
	}
	return h.sources
}

func (h *Hub) updateFeeds(v *view) {
	sources, before := h.sourcesOf(v), len(v.feeds)
	for id, f := range v.feeds {
		if source := sources[id]; source != nil {
			f.source = source
			continue
		}
		f.stop()
		delete(v.feeds, id)
		delete(h.feeds, id)
		for s := range v.subscribers {
			delete(s.cursors, f)
		}
	}
	for id, source := range sources {
		if v.feeds[id] == nil {
			f := &feed{hub: h, view: v, source: source}
			f.ctx, f.stop = context.WithCancel(h.cfg.Context)
			v.feeds[id], h.feeds[id] = f, f
			h.cfg.Go(func() { f.run(source) })
		}
	}
	if v.named != "" {
		h.countFeeds(len(v.feeds) - before)
	}
}
