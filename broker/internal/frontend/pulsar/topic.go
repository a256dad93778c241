package pulsar

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

// topic has the producers of a partition, for one period in which this broker leads it.
type topic struct {
	// ctx ends with the period. Appends use it, so that each has a known outcome while the period lasts.
	ctx     context.Context
	id      [16]byte
	history *history

	policies      admin.Topic
	deduplication admin.DeduplicationCache // under listener.mu

	mu      sync.Mutex
	members []*producer // includes stopped producers whose appends are in flight
	waiting []*producer // for exclusive access
}

func (s *listener) topicOf(leader pulsar.Leader, at target) (*topic, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.topics[leader]; t != nil {
		return t, nil
	}
	found := at.broker.Metadata([]string{at.Topic.Topic}).Topics
	h, err := s.historyOf(leader, found, at.Partition)
	if err != nil {
		return nil, err
	}
	ctx, end := context.WithCancelCause(s.Aborting)
	t := &topic{ctx: ctx, id: found[0].ID, history: h, policies: at.Topic}
	s.topics[leader] = t
	s.resetIfOff(t)
	s.Go(func() {
		if await(s.Stopping, leader.Done()) == nil {
			end(errMoved)
			s.forget(leader)
		}
	})
	return t, nil
}

func (s *listener) forget(leader pulsar.Leader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.topics, leader)
	delete(s.histories, leader)
}

// join admits a producer, queues it or refuses it.
func (t *topic) join(p *producer) (queued bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := cmp.Or(context.Cause(p.ctx), t.checkEpoch(p)); err != nil {
		return false, err
	}
	used, reserved, named := false, len(t.waiting) > 0, false
	for _, other := range t.members {
		if p.succeeds(other) {
			other.stop(errClientClosed)
		}
		if other.ctx.Err() == nil {
			used, reserved, named = true, reserved || other.mode != wire.Shared, named || other.name == p.name
		}
	}
	switch {
	case p.mode == wire.ExclusiveWithFencing:
		for _, other := range slices.Concat(t.members, t.waiting) {
			other.stop(refuse(wire.ProducerFenced, "producer %q has taken over the topic", p.name))
		}
	case p.mode == wire.WaitForExclusive && (used || reserved):
		t.waiting = append(t.waiting, p)
		return true, nil
	case p.mode == wire.Exclusive && (used || reserved):
		return false, refuse(wire.ProducerFenced, "the topic has another producer")
	case reserved:
		return false, refuse(wire.ProducerBusy, "the topic has an exclusive producer")
	case named:
		return false, refuse(wire.ProducerBusy, "a producer named %q is already connected to the topic", p.name)
	}
	t.admit(p)
	return false, nil
}

func (t *topic) checkEpoch(p *producer) error {
	if p.mode != wire.Shared && p.topicEpoch != nil && *p.topicEpoch < t.history.epoch.Load() {
		return refuse(wire.ProducerFenced, "another producer has had exclusive access since epoch %d", *p.topicEpoch)
	}
	return nil
}

func (t *topic) admit(p *producer) {
	for _, other := range t.members {
		if other.name == p.name || p.mode != wire.Shared || other.mode != wire.Shared {
			p.predecessors = append(p.predecessors, other.done)
		}
	}
	if epoch := &t.history.epoch; p.mode == wire.Shared {
		p.topicEpoch = nil
	} else if p.topicEpoch == nil || *p.topicEpoch != epoch.Load() {
		p.topicEpoch = new(epoch.Add(1))
	}
	t.members = append(t.members, p)
	close(p.admitted)
}

func (t *topic) leave(p *producer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	same := func(other *producer) bool { return other == p }
	t.members, t.waiting = slices.DeleteFunc(t.members, same), slices.DeleteFunc(t.waiting, same)
	for len(t.members) == 0 && len(t.waiting) > 0 {
		next := t.waiting[0]
		t.waiting = slices.Delete(t.waiting, 0, 1)
		if err := cmp.Or(next.ctx.Err(), t.checkEpoch(next)); err != nil {
			next.stop(err)
		} else {
			t.admit(next)
		}
	}
}
