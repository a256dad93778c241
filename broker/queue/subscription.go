package queue

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// Subscription is one group of a partition, as consumers with pinned locks use it. The methods of Service with the same
// names are those of the queue's own group.
type Subscription struct {
	s    *Service
	name string
}

// Subscription returns a group. The empty name is the queue's own. Any other must have Settings.AsQueue, and its
// methods fail with CodeUnknownGroup unless it has begun.
func (s *Service) Subscription(name string) Subscription { return Subscription{s, name} }

// PolicyChanged makes the leader look at the group's policy again. It does not block.
func (sub Subscription) PolicyChanged() {
	if sub.name == "" {
		sub.s.TopicsChanged()
		return
	}
	if g, err := sub.lead(); err == nil {
		g.enforceSoon()
		wake.Up(g.policyNews)
	}
}

func (sub Subscription) lead() (*groupTerm, error) {
	t, err := sub.s.lead()
	if err != nil {
		return nil, err
	}
	return t.groupTerm(sub.name)
}

// groupTerm is what a term keeps for a group that has pinned locks or a policy. Other groups have none. Its goroutines
// end with ctx.
type groupTerm struct {
	t      *term
	name   string
	ctx    context.Context // ends with the term, or when the group is removed
	cancel context.CancelFunc

	demand     demand
	adopted    atomic.Bool   // see Adopt
	enforcing  sync.Once     // starts the goroutine of enforce
	policyNews chan struct{} // wakes it
	forwarding sync.Once     // starts the goroutine of forward
	discards   chan struct{} // wakes it
	uncertain  atomic.Bool   // a command that discards messages had an unknown outcome
	discarding atomic.Bool   // messages were discarded since enforce last paused

	dropReported time.Time // only the goroutine of forward uses it
}

func newGroupTerm(t *term, name string) *groupTerm {
	g := &groupTerm{t: t, name: name, policyNews: make(chan struct{}, 1), discards: make(chan struct{}, 1)}
	g.ctx, g.cancel = context.WithCancel(t.Context())
	return g
}

func (g *groupTerm) settings() Settings { return g.t.s.cfg.Settings(g.name) }

// knownGroupTerm returns nil if a group has no groupTerm yet. It takes no lock.
func (t *term) knownGroupTerm(name string) *groupTerm {
	if name == "" {
		return t.own
	}
	found, _ := t.named.Load(name)
	g, _ := found.(*groupTerm)
	return g
}

// groupTerm finds or makes the groupTerm of a group that has begun.
func (t *term) groupTerm(name string) (*groupTerm, error) {
	if g := t.knownGroupTerm(name); g != nil {
		return g, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.s.Begun(name) {
		return nil, t.s.errNotBegun(name)
	}
	g := t.knownGroupTerm(name)
	if g == nil {
		g = newGroupTerm(t, name)
		t.named.Store(name, g)
	}
	return g, nil
}

// endGroupTerm follows the removal of a group.
func (t *term) endGroupTerm(name string) {
	t.stalls.end(name)
	t.mu.Lock()
	defer t.mu.Unlock()
	if found, ok := t.named.LoadAndDelete(name); ok {
		found.(*groupTerm).cancel()
	}
}

func (s *Service) errNotBegun(name string) error {
	return api.Errorf(api.CodeUnknownGroup, "%s has no subscription %q", s.cfg.Partition.Name(), name)
}

// tendAsQueue starts the goroutines that a named group with Settings.AsQueue needs: for its policy, and for messages
// that an earlier leader or an aborted transaction has discarded.
func (t *term) tendAsQueue(name string, settings *Settings) {
	discarded := len(t.pinnedMessages(name, (*message).discarded, 1)) > 0
	if settings.policy == nil && !discarded {
		return
	}
	g, err := t.groupTerm(name)
	if err != nil {
		return // it was removed meanwhile
	}
	g.enforceSoon()
	if discarded {
		g.forwardSoon()
	}
}

// releaseAbandoned ends the pinned locks of a named group that is no queue, because nobody adopts them. A topic that is
// restored under another name has such groups. The caller has confirmed the settings, and repeats the call while the
// group has open messages.
func (t *term) releaseAbandoned(name string) {
	// Adopted locks still have consumers. The deletion of a topic removes the group's settings before it cancels those
	// consumers, and a release in between would deliver their messages to them again.
	if g := t.knownGroupTerm(name); g != nil && g.adopted.Load() {
		return
	}
	locked := t.pinnedMessages(name, func(*message) bool { return true }, orderedMax)
	// The settings are read after the locks, because the group may just have become a queue with consumers.
	if len(locked) == 0 || t.s.cfg.Settings(name).AsQueue {
		return
	}
	var held []Item
	for _, m := range locked {
		if !m.discarded() {
			held = append(held, Item{Offset: m.offset, Turn: m.turn, Verb: Release})
		}
	}
	for part := range slices.Chunk(held, giveAtOnce) {
		if _, err := t.propose(t.Context(), &Settle{Group: name, Items: part}); err != nil {
			return
		}
	}
	if len(held) == len(locked) {
		return
	}
	if g, err := t.groupTerm(name); err == nil {
		g.forwardSoon()
	}
}
