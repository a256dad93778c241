package metadata

import (
	"maps"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// change is one command at work on a State: it copies what it changes, once, and leaves the rest shared with the old
// State. The change is discarded if the command fails, so that an error leaves no trace.
type change struct {
	old     *State
	s       *State // a shallow copy of old
	index   uint64 // of the command
	dirty   bool
	brokers bool   // s.Brokers is a copy
	grouped *State // what the group index of s describes
	fresh   map[*Topic]bool
}

// newChange requires an indexed State.
func newChange(old *State, index uint64) *change {
	s := *old
	return &change{old: old, s: &s, index: index, grouped: old}
}

// done returns the State after the command, stamped with the command's index if anything changed.
func (c *change) done() *State {
	if !c.dirty {
		return c.old
	}
	c.s.Version = c.index
	c.s.indexTopics(c.old)
	c.s.indexGroups(c.grouped)
	return c.s
}

// indexGroups lets the rest of the command see its changes in the group index.
func (c *change) indexGroups() {
	c.s.indexGroups(c.grouped)
	c.grouped = new(*c.s)
}

// putBroker adds or replaces a broker; b must be a new value.
func (c *change) putBroker(b *Broker) {
	c.ownBrokers()
	c.s.Brokers[b.ID] = b
}

func (c *change) ownBrokers() {
	c.dirty = true
	if !c.brokers {
		c.s.Brokers, c.brokers = cloneMap(c.s.Brokers), true
	}
}

// ownTopic returns a copy of the topic that may be changed, except for the partitions that it points to.
func (c *change) ownTopic(name string) *Topic {
	t := c.s.Topic(name)
	if c.fresh[t] {
		return t
	}
	cp := *t
	cp.Partitions = slices.Clone(t.Partitions)
	cp.Settings = maps.Clone(t.Settings)
	c.putTopic(&cp)
	return &cp
}

func (c *change) putTopic(t *Topic) {
	ownTables(c.s).topics.Put(nil, t.Name, t)
	c.dirty = true
	if c.fresh == nil {
		c.fresh = map[*Topic]bool{}
	}
	c.fresh[t] = true
}

// ownPartition puts a copy of p, which may be changed, in its place.
func (c *change) ownPartition(p *Partition) *Partition {
	cp := *p
	c.ownTopic(p.Topic).Partitions[p.Partition] = &cp
	return &cp
}

func cloneMap[K comparable, V any](m map[K]V) map[K]V {
	if m == nil {
		return map[K]V{}
	}
	return maps.Clone(m)
}

func (c *InitCluster) apply(ch *change) (Result, error) {
	switch {
	case ch.s.ClusterID == c.ClusterID:
		return Result{}, nil
	case ch.s.ClusterID != "":
		return Result{}, api.Errorf(api.CodePolicyViolation, "the cluster is %s already, not %s", ch.s.ClusterID, c.ClusterID)
	}
	ch.s.ClusterID, ch.s.Level, ch.dirty = c.ClusterID, c.Level, true
	if c.Level >= feature.MQTTCrossings {
		ch.s.FirstLevel = c.Level
	}
	if c.Restore {
		ch.s.Restored = &Restored{}
	}
	if c.FirstUser != nil {
		return c.FirstUser.apply(ch)
	}
	return Result{}, nil
}

func (c *RaiseLevel) apply(ch *change) (Result, error) {
	if c.To <= ch.s.Level {
		return Result{}, nil
	}
	if lacking := ch.s.Lacking(c.To); len(lacking) > 0 {
		return Result{}, api.Errorf(api.CodePolicyViolation, "brokers %v do not support feature level %d", lacking, c.To)
	}
	ch.s.Level, ch.dirty = c.To, true
	return Result{}, nil
}

func (c *RegisterBroker) apply(ch *change) (Result, error) {
	b := c.Broker
	if err := b.Levels.Check(ch.s.Level); err != nil {
		return Result{}, api.Errorf(api.CodePolicyViolation, "broker %d: %v", b.ID, err)
	}
	if ch.s.IsLost(b.Member()) {
		return Result{}, api.Errorf(api.CodePolicyViolation, "broker %d: %v", b.ID, ErrDeclaredLost)
	}
	old := ch.s.Brokers[b.ID]
	if old != nil && old.Incarnation != b.Incarnation {
		if ch.s.IsRetired(b.ID, b.Incarnation) {
			return Result{}, api.Errorf(api.CodePolicyViolation,
				"the data directory belongs to decommissioned broker %d, and another broker now has ID %d", b.ID, b.ID)
		}
		if ch.s.Drained(b.ID) { // the old machine went, and this is another one
			ch.forget(old)
			old = nil
		}
	}
	b.Draining, b.AwaySinceMs, b.Left = ch.s.IsRetired(b.ID, b.Incarnation), 0, false
	if old != nil && !ch.s.IsLost(old.Member()) { // the replacement of a lost broker is not draining
		b.Draining = old.Draining
		if b.Equal(*old) {
			return Result{}, nil
		}
	}
	ch.putBroker(&b)
	ch.s.Retired = without(ch.s.Retired, MemberID(b.ID, b.Incarnation))
	if old == nil && c.Rebalance && !b.Draining {
		ch.s.Rebalance = true
	}
	return Result{}, nil
}

// withBroker applies edit to a copy of a broker.
func (ch *change) withBroker(id api.BrokerID, edit func(*Broker)) error {
	b := ch.s.Brokers[id]
	if b == nil {
		return api.Errorf(api.CodeUnknownBroker, "there is no broker %d", id)
	}
	cp := *b
	if edit(&cp); !cp.Equal(*b) {
		ch.putBroker(&cp)
	}
	return nil
}

func (c *MarkAway) apply(ch *change) (Result, error) {
	return Result{}, ch.withBroker(c.ID, func(b *Broker) { b.AwaySinceMs, b.Left = c.SinceMs, c.Left && c.SinceMs != 0 })
}

func (c *SetDraining) apply(ch *change) (Result, error) {
	was := ch.s.Brokers[c.ID] != nil && ch.s.Brokers[c.ID].Draining
	err := ch.withBroker(c.ID, func(b *Broker) { b.Draining = c.Draining })
	if err == nil && was && !c.Draining && c.Rebalance {
		ch.s.Rebalance, ch.dirty = true, true
	}
	return Result{}, err
}

func (c *RemoveBroker) apply(ch *change) (Result, error) {
	b := ch.s.Brokers[c.ID]
	if b == nil {
		return Result{}, nil
	}
	if b.AwaySinceMs == 0 || !ch.s.Drained(c.ID) {
		return Result{Skipped: 1}, nil
	}
	ch.forget(b)
	return Result{}, nil
}

// maxRetired bounds State.Retired. A broker that comes back after so many others were forgotten counts as a new one.
const maxRetired = 1000

// forget removes a drained broker and all that is kept under its number, which another machine may get.
func (ch *change) forget(b *Broker) {
	ch.ownBrokers()
	delete(ch.s.Brokers, b.ID)
	if ch.s.SetAt(b.ID) != nil {
		ch.setBrokerSettings(b.ID, nil)
	}
	for p := range ch.old.Unsettled() { // other partitions name only brokers that have a replica
		ch.forgetIn(p, b.ID)
	}
	own := MemberID(b.ID, b.Incarnation)
	retired := append(without(ch.s.Retired, own), own)
	ch.s.Retired = retired[max(0, len(retired)-maxRetired):]
}

// forgetIn takes a broker that has no replica of the partition out of what else the partition says.
func (ch *change) forgetIn(p *Partition, id api.BrokerID) {
	r := p.Reassignment
	named := r != nil && (slices.Contains(r.Target, id) || slices.Contains(r.Original, id))
	if !named && p.Leader != id {
		return
	}
	p = ch.ownPartition(p)
	if p.Leader == id {
		p.Leader = api.NoBroker
	}
	if !named {
		return
	}
	p.Revision++
	p.Reassignment = nil
	if !slices.Contains(r.Target, id) {
		p.Reassignment = &Reassignment{Target: r.Target, Original: without(r.Original, id)}
	}
}

// without returns a copy of a list that lacks one element.
func without[T comparable](list []T, x T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(y T) bool { return y == x })
}

func hasBroker(list []Replica, id api.BrokerID) bool {
	return slices.ContainsFunc(list, func(r Replica) bool { return r.Broker == id })
}

func (c *SetRebalance) apply(ch *change) (Result, error) {
	if ch.s.Rebalance != c.On {
		ch.s.Rebalance, ch.dirty = c.On, true
	}
	if c.On && c.Everything {
		ch.forgetHands()
	}
	return Result{}, nil
}

// forgetHands makes partitions that were placed by an operator like all others.
func (ch *change) forgetHands() {
	for _, t := range ch.s.SortedTopics() {
		for _, p := range t.Partitions {
			if p.ByHand {
				ch.ownPartition(p).ByHand = false
			}
		}
	}
}

func (c *AllocateProducerIDs) apply(ch *change) (Result, error) {
	first := max(ch.s.NextProducerID, c.From)
	if c.Count < 0 || first > math.MaxInt64-c.Count {
		return Result{}, api.Errorf(api.CodePolicyViolation, "all producer IDs are used up")
	}
	ch.s.NextProducerID, ch.dirty = first+c.Count, true
	return Result{FirstProducerID: first}, nil
}

// NewState is the state before the first command.
func NewState() *State {
	return &State{NextGroup: Group + 1, NextProducerID: 1, Brokers: map[api.BrokerID]*Broker{},
		Topics: map[string]*Topic{}}
}

// Next returns the indexed State after a command, without any Node: for planners and tests. s is not changed; it is
// returned as it is if the command fails or changes nothing. index becomes the Version otherwise.
func Next(s *State, index uint64, c Command) (*State, Result, error) {
	ch := newChange(s.Indexed(), index)
	if err := c.check(ch.old); err != nil {
		return s, Result{}, err
	}
	res, err := c.apply(ch)
	if err != nil {
		return s, Result{}, err
	}
	if !ch.dirty {
		return s, res, nil
	}
	return ch.done(), res, nil
}
