package broker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/membership"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func (b *Broker) gossipMeta(set []int32) membership.Meta {
	return membership.Meta{
		ID: int32(b.cfg.ID), Incarnation: b.identity.Incarnation(), ClusterID: b.identity.ClusterID(),
		GRPCAddr: b.grpcAddr, PeerAddr: b.peerAddr, KafkaAddrs: b.kafkaAddrs(), Rack: b.cfg.Rack, Version: b.cfg.Version,
		Levels: b.cfg.Seams.Levels, Level: b.node.Level(),
		Bootstrap: membership.Bootstrap{Expect: b.cfg.BootstrapExpect, Set: set},
	}
}

func (b *Broker) startGossip(ctx context.Context) error {
	cfg := membership.Config{
		Meta: b.gossipMeta(nil), BindAddr: b.cfg.GossipAddr, AdvertiseAddr: b.gossipAdvertise(), Join: b.cfg.Join,
		OnEvent: b.onMember, Banned: b.bansMember,
		OnConflict: func(err error) {
			b.log.Error("a rejected broker is taking part in gossip", "error", err)
		},
		Fast: b.cfg.Timing.FastGossip, Logger: b.log.Named("gossip"), Transport: b.cfg.Seams.Gossip,
		Resolver: b.cfg.Seams.Resolver,
	}
	if b.security != nil {
		cfg.Keys, cfg.Encrypt, cfg.Strict = b.security.GossipKeys(), b.cfg.TLSMode != secure.Allow,
			b.cfg.TLSMode == secure.Require
	}
	m, err := membership.New(ctx, cfg)
	if err != nil {
		return err
	}
	b.members.Store(m)
	b.closers = append(b.closers, func() { _ = m.Close() })
	if err := b.checkLevel(); err != nil {
		return err
	}
	b.wg.Go(b.gossipLoop)
	return nil
}

// onMember is called by the gossip, one event at a time. It only wakes those who look, and ends a broker that finds
// after its start that it may not join.
func (b *Broker) onMember(e membership.Event) {
	b.met.Store(api.BrokerID(e.Member.ID), nil)
	level := hclog.Info
	switch {
	case e.Type == membership.EventUpdated:
		level = hclog.Debug
	// A broker that stops at the same time as another may not hear the other's goodbye.
	case e.Type == membership.EventFailed && !b.stopping.Load():
		level = hclog.Warn
	}
	b.log.Log(level, "gossip", "broker", e.Member.ID, "event", eventName(e.Type), "address", e.Member.GossipAddr)
	if c := b.controller.Load(); c != nil {
		c.Wake()
	}
	if err := b.checkLevel(); err != nil {
		b.fail(err)
	}
	b.bootstrap.Notify()
	b.route.Notify()
	b.replicas.WakeAll()
}

func eventName(t membership.EventType) string {
	switch t {
	case membership.EventJoined:
		return "joined"
	case membership.EventLeft:
		return "left"
	case membership.EventFailed:
		return "failed"
	case membership.EventUpdated:
		return "updated"
	}
	return fmt.Sprintf("event %d", t)
}

// checkLevel returns feature.ErrUnsupported if this broker must not join the cluster that it has found. A broker that
// belongs to the cluster learns the level from its metadata, and gossip cannot end it. A broker that may not join never
// gets the metadata.
func (b *Broker) checkLevel() error {
	members := b.members.Load()
	if members == nil || b.node.HasCluster() {
		return nil // without members: startGossip checks again when they are there
	}
	var cluster feature.Level
	for _, m := range members.Members() {
		if m.State == membership.Alive && m.ClusterID != "" {
			if runsFirstRelease(m) {
				return rollingUpgradeError(m.ID, m.PeerAddr)
			}
			cluster = max(cluster, m.Level) // some may not have heard yet that it was raised
		}
	}
	return b.cfg.Seams.Levels.Check(cluster)
}

// gossipLoop tells the gossip of this broker's cluster, once it has one, of the cluster's feature level, and of a full
// disk.
func (b *Broker) gossipLoop() {
	b.bootstrapLoop()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	told, full := membership.Meta{Level: -1}, false
	for b.ctx.Err() == nil {
		changed := b.node.Changed()
		if b.node.Level() != told.Level || full != told.Full {
			told = b.gossipMeta(nil)
			told.Full = full
			b.sayGossip(b.members.Load().UpdateMeta(told))
		}
		select {
		case <-changed:
		case <-tick.C:
			full = b.diskFull(full)
		case <-b.ctx.Done():
		}
	}
}

// diskFull says that less than the reserve is free. A disk that was full needs twice as much, so that the answer does
// not change with each segment. A disk that is too small for a replica assigned to it counts as full, too.
func (b *Broker) diskFull(was bool) bool {
	free, err := b.cfg.Seams.PartitionFS.FreeBytes(b.cfg.DataDir)
	return err == nil && (free < max(b.cfg.DiskReserve, b.replicas.SpaceNeeded()) || was && free/2 < b.cfg.DiskReserve)
}

// bootstrapLoop lets the broker take part in making a new cluster until it belongs to one.
func (b *Broker) bootstrapLoop() {
	every := time.Second
	if b.cfg.Timing.FastGossip {
		every = 100 * time.Millisecond
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	var told []int32
	for {
		candidates, known := b.bootstrap.Wait(), b.identity.Changed()
		if b.identity.ClusterID() != "" {
			return
		}
		if b.cfg.BootstrapExpect > 0 && !b.node.HasCluster() {
			told = b.tryBootstrap(told)
		}
		select {
		case <-candidates:
		case <-known:
		case <-tick.C:
		case <-b.ctx.Done():
			return
		}
	}
}

// tryBootstrap advertises with whom this broker would begin, and begins if all agree. It returns what it advertises.
func (b *Broker) tryBootstrap(told []int32) []int32 {
	candidates := b.candidates()
	set := toInt32s(b.node.BootstrapSet(b.cfg.BootstrapExpect, candidates))
	if !slices.Equal(set, told) {
		// The others wait for it: nobody begins before all have said the same.
		b.sayGossip(b.members.Load().TellNow(b.gossipMeta(set), set))
		told, candidates = set, b.candidates()
	}
	began, err := b.node.TryBootstrap(b.ctx, b.cfg.BootstrapExpect, candidates)
	if err != nil && b.ctx.Err() == nil {
		b.log.Warn("cannot bootstrap the cluster yet", "error", err)
	}
	if began {
		b.log.Info("bootstrapped a new cluster", "brokers", set)
	}
	return told
}

func (b *Broker) sayGossip(err error) {
	if err != nil {
		b.log.Warn("updating this broker's gossip metadata", "error", err)
	}
}

func toInt32s(ids []api.BrokerID) []int32 {
	out := make([]int32, len(ids))
	for i, id := range ids {
		out[i] = int32(id)
	}
	return out
}

func (b *Broker) candidates() []metadata.Candidate {
	var out []metadata.Candidate
	for _, m := range b.members.Load().Members() {
		if m.State != membership.Alive {
			continue
		}
		c := metadata.Candidate{ID: api.BrokerID(m.ID), Incarnation: m.Incarnation, ClusterID: m.ClusterID,
			Expect: m.Bootstrap.Expect, Levels: m.Levels}
		for _, id := range m.Bootstrap.Set {
			c.Set = append(c.Set, api.BrokerID(id))
		}
		out = append(out, c)
	}
	return out
}

// isAlive tells whether a broker is there; this broker itself always is.
func (b *Broker) isAlive(id api.BrokerID) bool {
	if id == b.cfg.ID {
		return true
	}
	m := b.members.Load()
	if m == nil || id == api.NoBroker {
		return false
	}
	member, ok := m.Member(int32(id))
	return ok && b.corrected(member).State == membership.Alive
}

// answers tells whether a broker is there as far as this one sees. That is known as soon as its connections are lost,
// while isAlive waits some seconds for the gossip to agree. So it is for people who look, and for what is asked for
// them, and nothing is decided by it.
func (b *Broker) answers(id api.BrokerID) bool {
	return b.isAlive(id) && !b.transport.Gone(metadata.ServerAddress(id))
}

// membersNow is membership.Members, but for brokers that gossip has lost and that are heard. A broker that is set aside
// counts as full, so it gets a new replica only if no other broker can take it.
func (b *Broker) membersNow() []membership.Member {
	members, view := b.correctedAll(b.members.Load().Members(), b.node.Latest()), b.healthView()
	for i, m := range members {
		members[i].Full = m.Full || view.Of(api.BrokerID(m.ID)).Aside
	}
	return members
}

// correctedAll leaves a member as it is if another incarnation is on record. The transport hears a broker's number, and
// gossip may not know yet that the number has a new data directory. The controller would register the old one again.
func (b *Broker) correctedAll(all []membership.Member, s *metadata.State) []membership.Member {
	for i, m := range all {
		if r := s.Brokers[api.BrokerID(m.ID)]; r == nil || r.Incarnation == m.Incarnation {
			all[i] = b.corrected(m)
		}
	}
	return all
}

// corrected has a member alive that the gossip takes for failed while this broker hears it. Gossip asks a broker by
// single packets, whose answers come late when that broker is busy, in a restart with thousands of partitions for
// instance. Nobody may replace its replicas for that. The same holds for a broker behind a failed link.
func (b *Broker) corrected(m membership.Member) membership.Member {
	if m.State != membership.Failed {
		return m
	}
	id := api.BrokerID(m.ID)
	if b.transport.Hears(metadata.ServerAddress(id)) || b.healthView().LinkFailed(b.cfg.ID, id) {
		m.State = membership.Alive
	}
	return m
}

func (b *Broker) peerAlive(addr raft.ServerAddress) bool {
	id, ok := metadata.ParseServerAddress(addr)
	return ok && b.isAlive(id)
}

// view is what the planner looks at.
func (b *Broker) view() controller.View {
	var members []membership.Member
	if b.members.Load() != nil {
		members = b.membersNow()
	}
	v := controller.NewView(b.node.Latest(), members, b.cfg.Seams.Now())
	v.Alive[b.cfg.ID], v.Usage = true, b.usage.Get()
	return v
}

// recordedAddr returns a broker's peer address from the metadata, or "". Unless this broker has kept its address, it
// may run on a copy of another cluster's disks, and would corrupt the logs of the brokers at the recorded addresses. It
// then uses only those of brokers that it has met through gossip.
func (b *Broker) recordedAddr(id api.BrokerID) string {
	n := b.nodeRef.Load()
	if n == nil {
		return ""
	}
	brokers := n.Latest().Brokers
	if _, met := b.met.Load(id); brokers[id] == nil || !b.sameAddr && !met {
		return ""
	}
	return brokers[id].PeerAddr
}

// resolve finds a peer. Gossip knows first where a broker is; the metadata remembers it when gossip is silent. The
// address of a broker that is away may have gone to another, and that of one that the cluster has forgotten to anybody.
func (b *Broker) resolve(addr raft.ServerAddress) (string, error) {
	id, ok := metadata.ParseServerAddress(addr)
	if !ok {
		return "", fmt.Errorf("%q is not a broker's address", addr)
	}
	at := b.recordedAddr(id)
	var members []membership.Member
	if m := b.members.Load(); m != nil {
		members = m.Members()
	}
	for _, m := range members {
		if api.BrokerID(m.ID) == id && m.PeerAddr != "" && (at != "" || m.State == membership.Alive) {
			at = m.PeerAddr
		}
	}
	if at == "" {
		return "", fmt.Errorf("the address of broker %d is not known (yet)", id)
	}
	for _, m := range members {
		if api.BrokerID(m.ID) != id && m.State == membership.Alive && m.PeerAddr == at {
			return "", fmt.Errorf("broker %d is offline, and broker %d has its address %s now", id, m.ID, at)
		}
	}
	return at, nil
}

func (b *Broker) fullDisks() (ids []api.BrokerID) {
	for _, m := range b.members.Load().Members() {
		if m.Full && m.State == membership.Alive {
			ids = append(ids, api.BrokerID(m.ID))
		}
	}
	return ids
}

func (b *Broker) checkDisk(tp api.TopicPartition) error {
	p := b.node.Latest().Find(tp)
	if p == nil {
		return nil
	}
	return b.route.Error(b.replicas.Get(p).StorageFull(), &tp)
}
