package group

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/group/assign"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Defaults of NativeJoinRequest. They are those of Kafka's consumer.
const (
	defaultSession   = 45 * time.Second
	defaultRebalance = 300 * time.Second
)

// JoinAndSync is api.Groups' JoinAndSync: it returns with the member's partitions in a generation that has them. If the
// group rebalances again meanwhile, it joins again by itself. The errors are JoinGroup's and SyncGroup's. A member
// that knows no strategy but the cooperative one has its group follow the newer protocol: then nobody waits for others
// to join, only for the partitions that they have to give up.
func (c *Coordinator) JoinAndSync(ctx context.Context, req api.NativeJoinRequest) (api.NativeJoinResult, error) {
	t, err := c.lead()
	if err != nil {
		return api.NativeJoinResult{}, err
	}
	ev, err := c.nativeJoinEvent(req)
	if err != nil {
		return api.NativeJoinResult{}, err
	}
	for {
		joined, err := t.join(ctx, ev, isNew(req.MemberRef))
		if err != nil {
			return api.NativeJoinResult{}, err
		}
		ref := api.MemberRef{Group: req.Group, MemberID: joined.MemberID, InstanceID: req.InstanceID,
			Generation: joined.Generation}
		synced, err := t.awaitSync(ctx, ref)
		if err == nil {
			return t.nativeResult(ref, synced)
		}
		if api.CodeOf(err) != api.CodeRebalanceInProgress {
			if isNew(req.MemberRef) {
				t.abandon(req.Group, joined.MemberID)
			}
			return api.NativeJoinResult{}, err
		}
		ev = ev.as(joined.MemberID)
	}
}

// as is the same join by a member that has its ID now.
func (e *Join) as(memberID string) *Join {
	next := *e
	next.MemberID, next.NewID = memberID, memberID
	return &next
}

func (t *term) nativeResult(ref api.MemberRef, res api.SyncResult) (api.NativeJoinResult, error) {
	tps, err := codecOf(ref.Group).decodeAssignment(res.Assignment)
	if err != nil {
		return api.NativeJoinResult{}, api.Errorf(api.CodeInternal, "group %q: the leader's assignment for member %q: %w",
			ref.Group, ref.MemberID, err)
	}
	return api.NativeJoinResult{
		MemberID: ref.MemberID, Generation: ref.Generation, Strategy: res.Protocol, Assignment: tps,
		Interval: t.interval(ref),
	}, nil
}

// interval is how often a member is to send heartbeats: often enough for its session, and to hear of what it waits for.
func (t *term) interval(ref api.MemberRef) time.Duration {
	every := t.c.cfg.GroupSettings(ref.Group).Heartbeat
	t.machine.view(ref.Group, func(g *group) {
		if g == nil || g.members[ref.MemberID] == nil {
			return
		}
		m := g.members[ref.MemberID]
		every = min(every, m.session()/3)
		if g.newer && g.waits(m) {
			every = min(every, hurry)
		}
	})
	return every
}

func (c *Coordinator) nativeJoinEvent(req api.NativeJoinRequest) (*Join, error) {
	protocols, err := c.nativeProtocols(req)
	if err != nil {
		return nil, err
	}
	def(&req.SessionTimeout, defaultSession)
	def(&req.RebalanceTimeout, defaultRebalance)
	ev, err := c.joinEvent(api.JoinRequest{
		MemberRef: req.MemberRef, ClientID: req.ClientID, ClientHost: req.ClientHost, SessionTimeout: req.SessionTimeout,
		RebalanceTimeout: req.RebalanceTimeout, ProtocolType: assign.ProtocolType, Protocols: protocols,
	})
	if err != nil {
		return nil, err
	}
	ev.Native = true
	cooperative := len(ev.Protocols) == 1 && ev.Protocols[0].Name == assign.CooperativeSticky
	ev.Newer = cooperative && c.cfg.Level() >= feature.NewerByDefault
	return ev, nil
}

func (c *Coordinator) nativeProtocols(req api.NativeJoinRequest) ([]api.GroupProtocol, error) {
	strategies := req.Strategies
	if len(strategies) == 0 {
		strategies = []string{assign.CooperativeSticky}
	}
	if err := checkSubscription(req); err != nil {
		return nil, err
	}
	m := assign.Member{Topics: slices.Compact(slices.Sorted(slices.Values(req.Topics))), Owned: req.Owned,
		Generation: req.Generation}
	if len(m.Owned) == 0 {
		m.Generation = -1
	}
	protocols := make([]api.GroupProtocol, 0, len(strategies))
	for _, s := range strategies {
		if !assign.Known(s) {
			return nil, api.Errorf(api.CodeInconsistentProtocol, "group %q: unknown assignment strategy %q", req.Group, s)
		}
		protocols = append(protocols, api.GroupProtocol{Name: s, Metadata: codecOf(req.Group).encodeSubscription(s, m)})
	}
	return protocols, nil
}

func checkSubscription(req api.NativeJoinRequest) error {
	bad := func(topic string) bool { return topic == "" || len(topic) > nameBytesMax }
	if slices.ContainsFunc(req.Topics, bad) {
		return api.Errorf(api.CodeInvalidRequest, "group %q: a topic's name is empty or too long", clip(req.Group))
	}
	if slices.ContainsFunc(req.Owned, func(tp api.TopicPartition) bool { return bad(tp.Topic) || tp.Partition < 0 }) {
		return api.Errorf(api.CodeInvalidRequest, "group %q: invalid owned partition", clip(req.Group))
	}
	if len(req.Strategies) > protocolsMax {
		return api.Errorf(api.CodeInvalidRequest, "group %q: more than %d strategies", clip(req.Group), protocolsMax)
	}
	return nil
}

// assigner makes the assignments of groups whose leader is a native member. The leader's call does not do this work:
// after a failover, the new coordinator goes on before the leader has found it.
type assigner struct {
	t     *term
	began time.Time
	wake  chan struct{}
	// proposed has the targets that a snapshot of their group may lack. Only the goroutine of run uses it.
	proposed map[groupEpoch]bool

	mu       sync.Mutex
	groups   map[string]bool
	look     lookFor
	answered []groupEpoch // take removes these from proposed, before any further snapshot
}

// lookFor says what to look for in all groups whose assignment is made here.
type lookFor uint8

const (
	lookForNothing lookFor = iota
	// lookForNew finds partitions that no member has. A term begins with it, as the topics may have changed between two
	// coordinators. It does not look for partitions that are gone: this broker's metadata may lag, and a failover must
	// not force a rebalance.
	lookForNew
	// lookForAll also finds partitions that are gone.
	lookForAll
)

func newAssigner(t *term) *assigner {
	return &assigner{t: t, began: time.Now(), wake: make(chan struct{}, 1), groups: map[string]bool{},
		proposed: map[groupEpoch]bool{}}
}

func (a *assigner) add(group string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.groups[group] = true
	wake.Up(a.wake)
}

func (a *assigner) lookAtTopics(what lookFor) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.look = max(a.look, what)
	wake.Up(a.wake)
}

func (a *assigner) run() {
	for {
		select {
		case <-a.t.Context().Done():
			return
		case <-a.wake:
		}
		groups, look := a.take()
		for _, id := range groups {
			a.assign(id)
		}
		if look != lookForNothing {
			a.rebalanceChanged(look)
			a.retargetChanged(look)
			a.forgetDeleted()
		}
	}
}

func (a *assigner) take() ([]string, lookFor) {
	a.mu.Lock()
	defer a.mu.Unlock()
	groups, look := slices.Sorted(maps.Keys(a.groups)), a.look
	a.groups, a.look = map[string]bool{}, lookForNothing
	for _, target := range a.answered {
		delete(a.proposed, target)
	}
	a.answered = nil
	return groups, look
}

// snapshot is what an assignment depends on. The bytes are shared with the group, which replaces but never changes
// them.
type snapshot struct {
	codec            classicCodec
	leader, protocol string
	generation       int32
	members          []api.JoinedMember
}

func (a *assigner) snapshot(id string) (snapshot, bool) {
	var s snapshot
	ok := false
	a.t.machine.view(id, func(g *group) {
		if ok = g != nil && g.state == CompletingRebalance && g.members[g.leader].native; ok {
			s = g.snapshot()
		}
	})
	return s, ok
}

func (g *group) snapshot() snapshot {
	return snapshot{codec: codecOf(g.id), leader: g.leader, protocol: g.protocol, generation: g.generation,
		members: g.joinResult(g.members[g.leader]).Members}
}

// assign works out and proposes an assignment. If the proposal fails it tries again, as long as the generation waits
// for it.
func (a *assigner) assign(id string) {
	if a.retarget(id) {
		return
	}
	s, ok := a.snapshot(id)
	if !ok {
		return
	}
	assignments, counts, err := a.compute(id, s)
	if err == nil {
		ev := &Sync{Group: id, MemberID: s.leader, Generation: s.generation, Assignments: assignments}
		err = a.t.post(ev, func(res Result, err *api.Error) {
			switch {
			case err != nil:
				a.later(id)
			case res.Err != nil && res.Err.Code == api.CodeStorageFull:
				a.t.failSync(id, s.generation, res.Err)
			case counts.changed(a.t.c.cfg.Partitions):
				a.lookAtTopics(lookForAll) // a look in the meantime passed over the group, which was not Stable yet
			}
		})
	}
	switch {
	case err == nil:
	case api.CodeOf(err) == api.CodeThrottled:
		a.later(id)
	default:
		a.t.failSync(id, s.generation, err)
	}
}

// later tries an assignment again after a second. Without a group, it repeats the look at the topics.
func (a *assigner) later(id string) {
	a.t.timers.Set(timerKey{kind: assignTimer, group: id}, time.Now().Add(time.Second), 0)
}

// failSync answers all who wait for an assignment that cannot be made.
func (t *term) failSync(id string, generation int32, cause error) {
	t.c.logger.Error("no assignment for a group", "group", id, "generation", generation, "error", cause)
	t.mu.Lock()
	defer t.mu.Unlock()
	if w := t.watch(id); w.generation == generation {
		w.failed = api.Errorf(api.CodeOf(cause), "group %q: no assignment: %w", id, cause)
		t.wake(id)
	}
}

// topicCounts is how many partitions each topic of an assignment had when it was made; 0 for those that were not there.
type topicCounts map[string]int32

func (c topicCounts) changed(count func(topic string) (int32, bool)) bool {
	for topic, n := range c {
		if now, _ := count(topic); now != n {
			return true
		}
	}
	return false
}

func (a *assigner) compute(id string, s snapshot) ([]MemberAssignment, topicCounts, error) {
	as, counts, unreadable, err := s.assign(a.t.c.cfg.Partitions)
	for _, member := range unreadable {
		a.t.c.logger.Warn("member with a subscription that cannot be read gets no partitions", "group", id, "member", member)
	}
	if err != nil {
		return nil, nil, api.Errorf(api.CodeInconsistentProtocol, "group %q: %w", id, err)
	}
	return as, counts, nil
}

// assign divides the partitions that there are. It also returns the members whose subscriptions it could not read.
func (s snapshot) assign(
	count func(topic string) (int32, bool),
) (as []MemberAssignment, counts topicCounts, unreadable []string, err error) {
	members := make([]assign.Member, 0, len(s.members))
	partitions := topicCounts{}
	for _, jm := range s.members {
		m, err := s.codec.decodeSubscription(s.protocol, jm.Metadata)
		if err != nil {
			unreadable = append(unreadable, jm.MemberID)
			m = assign.Member{Generation: -1}
		}
		m.ID, m.InstanceID = jm.MemberID, jm.InstanceID
		members = append(members, m)
		for _, t := range m.Topics {
			if _, ok := partitions[t]; !ok {
				partitions[t], _ = count(t)
			}
		}
	}
	assignment, err := assign.Assign(s.protocol, members, partitions)
	if err != nil {
		return nil, nil, unreadable, err
	}
	encoded := map[string][]byte{}
	for member, tps := range assignment {
		encoded[member] = s.codec.encodeAssignment(tps)
	}
	return sortedAssignments(encoded), partitions, unreadable, nil
}

func sortedAssignments(m map[string][]byte) []MemberAssignment {
	as := make([]MemberAssignment, 0, len(m))
	for id, b := range m {
		as = append(as, MemberAssignment{MemberID: id, Assignment: b})
	}
	slices.SortFunc(as, func(a, b MemberAssignment) int { return cmp.Compare(a.MemberID, b.MemberID) })
	return as
}

// remade says whether a topic was deleted and made anew after its partitions were assigned. The members then have to
// ask where to begin in the new partitions.
func (g *group) remade(identify func(api.TopicPartition) (id, next api.PartitionID)) bool {
	for _, m := range g.members {
		tps, _ := codecOf(g.id).decodeAssignment(m.assignment)
		for _, tp := range tps {
			if id, _ := identify(tp); g.assigned > 0 && id >= g.assigned {
				return true
			}
		}
	}
	return false
}

// rebalanceChanged asks for a new generation of the Stable groups that cover other partitions than their topics have
// now.
func (a *assigner) rebalanceChanged(look lookFor) {
	type candidate struct {
		id         string
		generation int32
		remade     bool
		covered    coverage // nil: a Kafka client leads, which watches the topics itself
	}
	var all []candidate
	a.t.machine.each(func(g *group) {
		if g.newer || g.state != Stable || g.protocolType != assign.ProtocolType {
			return
		}
		c := candidate{id: g.id, generation: g.generation, remade: g.remade(a.t.c.cfg.Identify)}
		if g.members[g.leader].native {
			c.covered = g.coverage()
		}
		all = append(all, c)
	})
	for _, c := range all {
		if c.remade || c.covered.outdated(a.t.c.cfg.Partitions, look) {
			a.propose(&Rebalance{Group: c.id, Generation: c.generation, Reason: "its topics' partitions have changed"})
		}
	}
}

// forgetDeleted removes the offsets in topics that were deleted. They are ignored already (see gone).
func (a *assigner) forgetDeleted() {
	last := map[string]api.PartitionID{}
	a.t.machine.each(func(g *group) {
		for topic, offsets := range g.offsets {
			for p, o := range offsets.ascending {
				// Migrated offsets share the ID 0, so they can only be removed together, when their topic is gone.
				if a.t.c.gone(api.TopicPartition{Topic: topic, Partition: p}, o.partition) &&
					!a.t.c.migrated(api.TopicPartition{Topic: topic}, o.partition) {
					last[topic] = max(last[topic], o.partition)
				}
			}
		}
	})
	for topic, id := range last {
		a.propose(&ForgetTopic{Topic: topic, Last: id})
	}
}

// propose proposes what a look at the topics led to. If that fails, there is another look.
func (a *assigner) propose(ev Event) {
	again := func(_ Result, err *api.Error) {
		if err != nil {
			a.later("")
		}
	}
	if err := a.t.post(ev, again); err != nil {
		a.later("")
	}
}

// coverage has the topics that a group subscribes to, and the partitions of each that are taken care of. They are
// assigned (true), or withheld until their owner gives them up in a cooperative rebalance (false).
type coverage map[string]map[int32]bool

func (g *group) coverage() coverage {
	c := coverage{}
	var withheld, assigned []api.TopicPartition
	for _, m := range g.members {
		sub, _ := codecOf(g.id).decodeSubscription(g.protocol, m.metadata(g.protocol))
		for _, t := range sub.Topics {
			c[t] = map[int32]bool{}
		}
		if g.protocol == assign.CooperativeSticky {
			withheld = append(withheld, sub.Owned...)
		}
		tps, _ := codecOf(g.id).decodeAssignment(m.assignment)
		assigned = append(assigned, tps...)
	}
	c.mark(withheld, false)
	c.mark(assigned, true)
	return c
}

// mark leaves out topics that nobody subscribes to any more.
func (c coverage) mark(tps []api.TopicPartition, assigned bool) {
	for _, tp := range tps {
		if covered := c[tp.Topic]; covered != nil {
			covered[tp.Partition] = assigned
		}
	}
}

func (c coverage) outdated(count func(topic string) (int32, bool), look lookFor) bool {
	for topic, covered := range c {
		n, _ := count(topic)
		for p := range n {
			if _, ok := covered[p]; !ok {
				return true
			}
		}
		for p, assigned := range covered {
			if look == lookForAll && assigned && p >= n {
				return true
			}
		}
	}
	return false
}
