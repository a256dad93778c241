package queue

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// A receive with a Picker skips the messages that the Picker refuses. They become open messages that are due at once,
// so they keep their places. The leader keeps a label with each of them, which saves later receives from reading it
// again. Labels are not replicated. A long backlog of skipped messages waits in the log: see skipped.go.

// candidatesMin is the number of open messages that one pass offers to a Picker, if there are that many.
const candidatesMin = 1024

// Picker chooses the messages of one receive. Its methods must not block or call the Service.
type Picker interface {
	// Reset forgets the messages that were accepted so far.
	Reset()
	// Pick accepts a message, or returns its label. With Settings.SkippedPages, labels must be comparable.
	Pick(*record.Record) (accepted bool, label any)
	// Wants reports whether Pick would accept the message with a label. In doubt it returns true, but it must be exact
	// for the labels that this Picker has returned.
	Wants(label any) bool
}

// Merger may be implemented by a Picker whose labels have details that differ from message to message.
type Merger interface {
	// Merge returns fewer labels that stand for the same messages: a Picker that wants one of labels wants one of
	// merged. They refer to so many bytes of details. If that would exceed bytesMax, Merge leaves the details out.
	Merge(labels []any, bytesMax int) (merged []any, bytes int)
}

// Select is Take for the messages of a Subscription that a Picker accepts. With wait, it blocks for the first
// one. It finishes a Take that has begun, so it may return messages after ctx has ended.
func (s *Service) Select(ctx context.Context, req TakeRequest, p Picker, wait bool) (got []Message, err error) {
	g, err := s.Subscription(req.Group).lead()
	if err != nil {
		return nil, err
	}
	log, err := s.records()
	if err != nil {
		return nil, err
	}
	t, news := g.t, make(chan struct{}, 1)
	defer t.subscribe(g.name, news)()
	req.search = t.searches.Add(1)
	began := lookAt(log)
	g.demand.beginSelecting(began, false)
	defer func() { g.demand.served(req, began, got) }()
	for req.picker = p; ctx.Err() == nil; {
		began = lookAt(log)
		got, err = g.take(req)
		began.selective, began.cancelled = true, ctx.Err() != nil
		switch {
		case err != nil || len(got) > 0:
			return got, err
		case time.Since(began.at) >= searchMax: // the search was cut short
			continue
		}
		g.searchedInVain(began)
		if !wait {
			return nil, nil
		}
		cancel := log.Watch(began.end, record.ReadCommitted, news)
		select {
		case <-news:
		case <-time.After(s.untilDue(g.name, began.at)):
		case <-g.ctx.Done():
		case <-ctx.Done():
		}
		cancel()
	}
	return nil, ctx.Err()
}

// untilDue is the wait for the first message that was not free at a time, up to tendEvery.
func (s *Service) untilDue(name string, since time.Time) time.Duration {
	var next int64
	s.cfg.Machine.view(name, func(g *group, _ int64) {
		next = g.free(since.UnixMilli(), func(*message) bool { return true })
	})
	return time.Duration(min(cmp.Or(next, never)-time.Now().UnixMilli(), tendEvery.Milliseconds())) * time.Millisecond
}

// picking is the part of a dealing that asks a Picker.
type picking struct {
	picker Picker                // nil: all messages are accepted
	labels map[record.Offset]any // of the refused messages
	behind map[key]bool          // the keys of refused messages; nil in a queue without an order
	last   *message              // the last candidate, if open or paged messages behind it were left out
	stops  stops
}

func (p *picking) beginPicking(picker Picker, ordered bool) {
	p.picker = picker
	if picker == nil {
		return
	}
	picker.Reset()
	p.labels = map[record.Offset]any{}
	if ordered {
		p.behind = map[key]bool{}
	}
}

func (p *picking) wants(m *message) bool {
	return p.picker == nil || p.behind != nil || p.picker.Wants(m.label)
}

func (p *picking) picks(r *record.Record, k key) bool {
	if p.picker == nil || p.behind[k] {
		return p.picker == nil
	}
	accepted, label := p.picker.Pick(r)
	if !accepted {
		p.labels[r.Offset] = label
		if p.behind != nil && k != 0 {
			p.behind[k] = true
		}
	}
	return accepted
}

// overtakes reports whether a new message has to wait for open ones that were left out.
func (p *picking) overtakes(offset record.Offset, f facts) bool {
	return p.last != nil && f.priority <= p.last.priority || p.stops.reached(f.priority, offset)
}

func inDelivery(a, b *message) int {
	if a.priority != b.priority {
		return cmp.Compare(b.priority, a.priority)
	}
	return a.rank().compare(b.rank())
}

// candidates returns the first open messages that a pass may deliver, in order. It avoids sorting all of them.
func (g *group) candidates(p *pass, most int) []message {
	var found []*message
	var last *message
	barrier := p.deal.last
	order := func(a, b *message) int {
		return cmp.Or(cmp.Compare(p.settings.priorityOf(b), p.settings.priorityOf(a)), a.rank().compare(b.rank()))
	}
	if p.settings.Priorities && p.preventsStarvation() {
		order = inCycle
	}
	cut := func() {
		slices.SortFunc(found, order)
		if len(found) > most {
			found, last = found[:most], found[most-1]
		}
	}
	g.free(p.clock, func(m *message) bool {
		inFront := (barrier == nil || inDelivery(m, barrier) < 0) && (last == nil || order(m, last) < 0)
		if inFront && p.deal.wants(m) && !p.settings.dead(m, p.clock) && !p.settings.lapsed(m, p.clock) {
			if g.awaitsUnread(m, &p.settings) {
				p.deal.stops.add(m)
				return true
			}
			found = append(found, m)
			if len(found) > 2*most {
				cut()
			}
		}
		return true
	})
	cut()
	if last != nil {
		p.deal.last = new(*last)
		p.deal.last.priority = p.settings.priorityOf(last)
	}
	free := make([]message, len(found))
	for i, m := range found {
		free[i] = *m
		free[i].priority = p.settings.priorityOf(m)
	}
	return free
}

// label keeps labels with open messages.
func (m *Machine) label(name string, labels map[record.Offset]any) {
	if len(labels) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if g := m.groups[name]; g != nil {
		for offset, label := range labels {
			if one := g.open[offset]; one != nil {
				one.label = label
			}
		}
	}
}

// together splits off the first customers that can share a Take. One with a Picker shares with nobody.
func together(customers []*customer) (first, rest []*customer) {
	i := slices.IndexFunc(customers, func(c *customer) bool { return c.picker != nil })
	if i < 0 {
		return customers, nil
	}
	i = max(i, 1)
	return customers[:i], customers[i:]
}

// unfinished reports whether a Picker has not seen all messages before an offset yet, although the group is past it.
func (d *dealing) unfinished(end record.Offset) bool {
	return d.picker != nil &&
		(d.last != nil || slices.ContainsFunc(d.ev.Lanes, func(l Lane) bool { return l.Left > 0 && l.From < end }))
}
