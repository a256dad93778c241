package queue

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Base describes a group of a mirror for Export. The group need not exist.
func (m *Mirror) Base(name string) ([]byte, error) {
	s, pages, err := m.describe(name)
	return wire.PutList(putSummary(nil, s), hashesOf(pages), wire.PutUint), err
}

func (m *Mirror) describe(name string) (s summary, _ []hashedPage, _ error) {
	var pages []page
	m.machine().view(name, func(g *group, _ int64) { s, pages = summarize(g), slices.Clone(g.pages) })
	hashed, err := m.t.hashPages(m.log, pages)
	return s, hashed, err
}

// Import applies the results of Export to groups, and returns an error or nil for each. An empty patch removes its
// group. Small patches share their writes.
func (m *Mirror) Import(ctx context.Context, names []string, patches [][]byte) []error {
	errs := make([]error, len(names))
	err := withLock(ctx, m.t.replacing, func() error {
		var events []Event
		var indexes []int
		for i, name := range names {
			var ev Event
			ev, errs[i] = m.prepare(ctx, name, patches[i])
			if ev != nil {
				events, indexes = append(events, ev), append(indexes, i)
			}
		}
		results, err := m.propose(ctx, events...)
		for n, res := range results {
			if res.Stale {
				errs[indexes[n]] = m.errChanged()
			} else {
				m.imported(events[n])
			}
		}
		return err
	})
	if err != nil {
		return slices.Repeat([]error{err}, len(names))
	}
	m.t.tend()
	return errs
}

// prepare validates a patch and writes its pages. It returns the event that completes the patch, if there is one.
func (m *Mirror) prepare(ctx context.Context, name string, encoded []byte) (Event, error) {
	if len(tenancy.Local(name)) > nameMax {
		return nil, api.Errorf(api.CodeInvalidRequest, "the name of a subscription has at most %d bytes", nameMax)
	}
	if len(encoded) == 0 {
		return &Forget{Group: name}, nil
	}
	p, err := decodePatch(name, encoded)
	if err != nil {
		return nil, invalidPatch(err)
	}
	if p.end() > m.log.Offsets().HighWatermark {
		return nil, api.Errorf(api.CodeInvalidRequest, "the source's state of a subscription is ahead of the mirror")
	}
	if err := m.t.s.AdmitSubscription(name); err != nil {
		return nil, err
	}
	for _, e := range p.pages {
		results, err := m.propose(ctx, e)
		if err != nil {
			return nil, err
		}
		if results[0].Stale {
			return nil, m.errChanged()
		}
	}
	if p.group == nil {
		return nil, nil
	}
	if err := m.placePages(p); err != nil {
		return nil, err
	}
	return p.group, nil
}

func invalidPatch(err error) error {
	return api.Errorf(api.CodeInvalidRequest, "the source's state of a subscription: %w", err)
}

// end follows the last offset that a patch is about.
func (p *patch) end() (end record.Offset) {
	for _, e := range p.pages {
		for _, w := range e.list {
			end = max(end, min(w.Offset, maxOffset-1)+1)
		}
	}
	if p.group != nil {
		end = max(end, p.group.next)
	}
	return end
}

// placePages gives the pages of a patch their places in this log.
func (m *Mirror) placePages(p patch) error {
	if len(p.hashes) == 0 {
		return nil
	}
	_, have, err := m.describe(p.group.name)
	if err != nil {
		return err
	}
	found := findPages(hashesOf(have), p.hashes)
	if len(found) < len(p.hashes) {
		return m.errChanged()
	}
	for i, index := range found {
		p.group.pages[i].place = have[index].place
	}
	return nil
}

// imported brings the leader's memory up to date with an event.
func (m *Mirror) imported(ev Event) {
	switch e := ev.(type) {
	case *Forget:
		m.t.dropDesk(e.Group)
		m.t.endGroupTerm(e.Group)
	case *importGroup: // the tender finds the discarded messages of other groups
		if e.name == "" && slices.ContainsFunc(e.messages, func(one message) bool { return one.discarded() }) {
			m.t.own.forwardSoon()
		}
	}
}

// propose writes events in commands of about eventBytes. Unlike term.propose, it takes an event of any size.
func (m *Mirror) propose(ctx context.Context, events ...Event) (results []Result, _ error) {
	for len(results) < len(events) {
		var encoded [][]byte
		for size := 0; size < eventBytes && len(results)+len(encoded) < len(events); {
			encoded = append(encoded, encodeEvent(events[len(results)+len(encoded)]))
			size += len(encoded[len(encoded)-1])
		}
		if m.t.Over() {
			return results, m.t.Ended()
		}
		applied, err := m.t.s.cfg.Partition.Propose(ctx, encodeCommand(encoded))
		if err != nil {
			return results, err
		}
		list, ok := applied.([]Result)
		if !ok {
			return results, api.Errorf(api.CodeCoordinatorNotAvailable, "%s: %v", m.t.s.cfg.Partition.Name(), applied)
		}
		results = append(results, list...)
	}
	return results, nil
}

// Shared returns what ImportShared was last given, or nil if the partition has no such state.
func (m *Mirror) Shared() []byte {
	e, _ := m.machine().shared()
	if len(e.purges)+len(e.ttls)+len(e.aliases) == 0 {
		return nil
	}
	return e.put(nil)
}

// ImportShared applies a result of ExportShared.
func (m *Mirror) ImportShared(ctx context.Context, encoded []byte) error {
	e := new(importShared)
	if len(encoded) > 0 {
		r := &reader{wire.NewReader(encoded)}
		e = r.importShared()
		if err := r.End(); err != nil {
			return invalidPatch(err)
		}
	}
	if _, err := m.propose(ctx, e); err != nil {
		return err
	}
	m.t.ttl.current.Store(nil)
	m.t.trackTTL(false)
	return nil
}

// AcceptsAlias reports whether a delivery token with another partition ID comes from a cluster that this partition
// has mirrored. That holds only for the offsets that it has copied, since the source may have used later ones too.
func (s *Service) AcceptsAlias(id uint16, offset record.Offset) bool {
	m := s.cfg.Machine
	var known bool
	m.view("", func(*group, int64) { known = slices.Contains(m.aliases, id) })
	log := s.cfg.Records()
	return known && (withheld(log) || offset < roleOf(log).Offset)
}
