package volatile

import (
	"cmp"
	"container/heap"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// pick locks the first ready messages that a Picker accepts.
func (s *Store) pick(p mq.Picker, limit, maxBytes int) (taken []mq.Delivery) {
	p.Reset()
	wanted := entries{order: asCandidate}
	for _, e := range s.ready.list {
		if p.Wants(e.label) {
			wanted.Push(e)
		}
	}
	for heap.Init(&wanted); wanted.Len() > 0 && len(taken) < limit && maxBytes > 0; {
		e, accepted := heap.Pop(&wanted).(*entry), false
		if !p.Wants(e.label) { // credit has run out, so drop all such messages at once
			wanted.list = slices.DeleteFunc(wanted.list, func(e *entry) bool { return !p.Wants(e.label) })
			heap.Init(&wanted)
		} else if accepted, e.label = p.Pick(e.offset, e.message); accepted {
			taken, maxBytes = append(taken, s.lock(s.removeReady(e))), maxBytes-e.size
		}
	}
	return taken
}

// Scan implements mq.Store.
func (s *Store) Scan(_ context.Context, from int64, visit func(mq.Delivery) bool) (next int64, end bool, err error) {
	list := s.listFrom(from)
	slices.SortFunc(list, func(a, b mq.Delivery) int { return cmp.Compare(a.Token.Offset, b.Token.Offset) })
	for _, d := range list {
		if from = d.Token.Offset + 1; !visit(d) {
			return from, false, nil
		}
	}
	return from, true, nil
}

func (s *Store) listFrom(from int64) (list []mq.Delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	add := func(e *entry, count int) {
		if e.offset >= from {
			list = append(list, mq.Delivery{Token: mq.Token{Offset: e.offset}, Message: e.message, Count: count, Size: e.size})
		}
	}
	for _, e := range s.ready.list {
		add(e, e.count+1)
	}
	for _, e := range s.locked {
		add(e, e.count)
	}
	return list
}
