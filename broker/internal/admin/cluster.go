package admin

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/controller"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Metadata implements api.Cluster.
func (ad *Admin) Metadata(topics []string) api.Metadata {
	m := ad.localMetadata(topics)
	ad.dropStaleLeaders(&m)
	return m
}

// localMetadata leaves out the brokers that serve no clients, so that none waits for them.
func (ad *Admin) localMetadata(topics []string) api.Metadata {
	s := ad.node.Latest()
	m := api.Metadata{ClusterID: s.ClusterID, Controller: ad.node.Leader(), Version: s.Version, Level: ad.node.Level()}
	if m.ClusterID == "" { // the broker has just started, and has not applied its metadata yet
		m.ClusterID = ad.cfg.Identity.ClusterID()
	}
	for _, r := range s.SortedBrokers() {
		if r.AwaySinceMs == 0 && r.GRPCAddr != "" && !ad.cfg.Health().Of(r.ID).Closed {
			m.Brokers = append(m.Brokers, r.Endpoint())
		}
	}
	if topics == nil {
		for _, t := range s.SortedTopics() {
			if !t.Internal {
				m.Topics = append(m.Topics, topicMetadata(s, t))
			}
		}
		return m
	}
	seen := make(map[string]bool, len(topics))
	for _, name := range topics {
		if seen[name] {
			continue
		}
		seen[name] = true
		if t := s.Topic(name); t != nil {
			m.Topics = append(m.Topics, ad.described.of(s, t))
		} else {
			m.Topics = append(m.Topics, api.TopicMetadata{Name: name, Unknown: true})
		}
	}
	return m
}

func topicMetadata(s *metadata.State, t *metadata.Topic) api.TopicMetadata {
	m := api.TopicMetadata{Name: t.Name, ID: t.ID, Internal: t.Internal, KeyPartitioner: t.KeyPartitioner(),
		Incarnation: t.Incarnation, Partitions: make([]api.PartitionMetadata, len(t.Partitions))}
	for i, p := range t.Partitions {
		m.Partitions[i] = api.PartitionMetadata{
			Partition: p.Partition, ID: api.PartitionID(p.Group), Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
			Replicas: allReplicas(p), InSync: inSync(s, p),
		}
	}
	return m
}

// allReplicas lists the brokers that have, or are to have, a replica.
func allReplicas(p *metadata.Partition) []api.BrokerID {
	out := metadata.BrokerIDs(p.Replicas)
	for _, v := range p.Voters {
		if !slices.Contains(out, v.Broker) {
			out = append(out, v.Broker)
		}
	}
	return out
}

// inSync lists the brokers of the voters that did not lose their files.
func inSync(s *metadata.State, p *metadata.Partition) []api.BrokerID {
	out := make([]api.BrokerID, 0, len(p.Voters))
	for _, v := range p.Voters {
		_, incarnation, _, ok := metadata.ParseServerID(v.ServerID)
		if b := s.Brokers[v.Broker]; ok && b != nil && b.Incarnation == incarnation && !p.IsQuarantined(v.ServerID) {
			out = append(out, v.Broker)
		}
	}
	return out
}

// TopicName implements api.Cluster.
func (ad *Admin) TopicName(id [16]byte) (string, bool) { return ad.node.Latest().TopicName(id) }

// MetadataChanged implements api.Cluster.
func (ad *Admin) MetadataChanged() <-chan struct{} { return ad.node.Changed() }

// localStatus is the status of the cluster as this broker sees it.
func (ad *Admin) localStatus(ctx context.Context, _ struct{}) (api.ClusterStatus, error) {
	v := ad.cfg.View()
	for id := range v.Alive {
		v.Alive[id] = ad.runs(id)
	}
	st := api.ClusterStatus{
		ClusterID: v.State.ClusterID, Controller: ad.node.Leader(), Self: ad.route.ID, Version: ad.cfg.Version,
		Topics: v.State.TopicCount(), Partitions: v.State.PartitionCount(), Level: v.State.Level,
	}
	countUnlisted(&st, v.State)
	if lacking := v.State.Lacking(st.Level + 1); len(lacking) < len(v.State.Brokers) {
		st.HeldBy = lacking
	}
	servers, voters := ad.node.Servers(), map[api.BrokerID]bool{}
	for _, s := range servers {
		voters[s.Broker] = voters[s.Broker] || s.Voter
	}
	for _, r := range v.State.SortedBrokers() {
		e, state := r.Endpoint(), controller.BrokerState(v, r.ID)
		if state == api.BrokerDrained && voters[r.ID] && v.Alive[r.ID] {
			state = api.BrokerDraining // the metadata's quorum may still need it
		}
		st.Brokers = append(st.Brokers, api.BrokerStatus{
			ID: r.ID, GRPCAddr: r.GRPCAddr, PeerAddr: r.PeerAddr, GossipAddr: r.GossipAddr, KafkaAddrs: e.KafkaAddrs(),
			Rack: r.Rack, Version: r.Version,
			State: state, Replicas: v.State.ReplicasOn(r.ID), Leaders: v.State.CountsOf(r.ID).Leaders,
			Controller: r.ID == st.Controller, MetadataVoter: voters[r.ID], Load: loadOf(v, r.ID),
		})
	}
	if st.Controller == api.NoBroker {
		st.Problems = append(st.Problems,
			api.ClusterProblem("the metadata group has no leader: topics and assignments cannot change"))
	}
	st.Problems = slices.Concat(ad.cfg.Health().Problems(), st.Problems, controller.GroupProblems(v, servers),
		ad.Problems(ctx, v))
	st.Warnings = ad.pushWarnings(v.State)
	return st, nil
}

// countUnlisted counts the topics that ListTopics leaves out by default, and their partitions.
func countUnlisted(st *api.ClusterStatus, s *metadata.State) {
	for _, t := range s.AllTopics() {
		switch {
		case t.Internal:
			st.InternalTopics++
		case tenancy.Of(t.Name) != tenancy.Default:
			st.TenantTopics++
		default:
			continue
		}
		st.UnlistedPartitions += len(t.Partitions)
	}
}

func loadOf(v controller.View, id api.BrokerID) *api.BrokerLoad {
	if u, known := v.Usage[id]; known && v.Alive[id] {
		u.DiskUsed = cmp.Or(u.DiskMeasured, u.DiskUsed) // the controller of an older release sends only the latter
		return &u.BrokerLoad
	}
	return nil
}

// SyncMetadata implements api.Cluster.
func (ad *Admin) SyncMetadata(ctx context.Context) bool { return ad.route.Sync(ctx) }

// AwaitCurrent implements api.Cluster.
func (ad *Admin) AwaitCurrent(ctx context.Context) error {
	_, err := ad.route.UpToDate(ctx)
	return err
}

// Quorum implements api.Cluster.
func (ad *Admin) Quorum(ctx context.Context) (api.Quorum, error) { return ad.node.Quorum(ctx), nil }

// MayAlterCluster implements api.Cluster: whoever reaches the broker may, unless something before it objects.
func (ad *Admin) MayAlterCluster(context.Context) error { return nil }

// Problems is what is wrong with partitions, as far as the metadata and the brokers that are there can tell.
func (ad *Admin) Problems(ctx context.Context, v controller.View) []api.PartitionProblem {
	return append(controller.Problems(v), ad.replicaProblems(ctx, v)...)
}

// replicaProblems asks all brokers that are there for what only they know. It is a problem if one does not answer:
// operators take a status without problems as leave to stop the next broker, or to replace its disk.
func (ad *Admin) replicaProblems(ctx context.Context, v controller.View) []api.PartitionProblem {
	ctx, cancel := context.WithTimeout(ctx, ad.route.CallTimeout)
	defer cancel()
	var mu sync.Mutex
	var out []api.PartitionProblem
	var g panics.Group
	g.SetLimit(16)
	for id, alive := range v.Alive {
		if !alive || ad.isKnownSick(id) {
			continue
		}
		onRecord := ""
		if r := v.State.Brokers[id]; r != nil {
			onRecord = r.Incarnation
		}
		g.Go(func() error {
			list, err := methodProblems.Call(ctx, ad.route.Peers, metadata.ServerAddress(id), onRecord)
			if err != nil {
				list = []api.PartitionProblem{api.ClusterProblem("broker %d did not report its replica status: %v", id, err)}
			}
			mu.Lock()
			defer mu.Unlock()
			out = append(out, list...)
			return nil
		})
	}
	_ = g.Wait()
	slices.SortFunc(out, func(x, y api.PartitionProblem) int {
		return cmp.Or(cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.Partition, y.Partition),
			cmp.Compare(x.Problem, y.Problem))
	})
	return out
}

// stateToPlan returns the current metadata. A dry run makes do with what this broker knows while there is no quorum.
func (ad *Admin) stateToPlan(ctx context.Context, dryRun bool) (*metadata.State, error) {
	if !dryRun {
		return ad.route.UpToDate(ctx)
	}
	ad.route.Sync(ctx)
	return ad.node.Latest(), nil
}

// Decommission implements api.Cluster. It is refused where the remaining brokers could not hold the replicas.
func (ad *Admin) Decommission(ctx context.Context, id api.BrokerID, dryRun bool) (int, error) {
	s, err := ad.stateToPlan(ctx, dryRun)
	if err != nil {
		return 0, err
	}
	if s.Brokers[id] == nil {
		return 0, api.Errorf(api.CodeUnknownBroker, "there is no broker %d", id)
	}
	remaining := 0
	for _, r := range s.Brokers {
		if r.ID != id && !r.Draining {
			remaining++
		}
	}
	for _, t := range s.SortedTopics() {
		if n := replicasBeside(t, id); n > remaining {
			return 0, api.Errorf(api.CodePolicyViolation,
				"topic %q has replication factor %d, and without broker %d only %d brokers remain: add a broker first", t.Name, n,
				id, remaining)
		}
	}
	if dryRun {
		return s.ReplicasOn(id), nil
	}
	if _, err := ad.node.Propose(ctx, &metadata.SetDraining{ID: id, Draining: true}); err != nil {
		return 0, ad.route.Error(err, nil)
	}
	return ad.node.Latest().ReplicasOn(id), nil
}

// replicasBeside is the most replicas of a topic's partitions that the broker has one of; 0 if it has none. Partitions
// that were reassigned may differ.
func replicasBeside(t *metadata.Topic, id api.BrokerID) int {
	most := 0
	for _, p := range t.Partitions {
		if slices.Contains(metadata.BrokerIDs(p.Replicas), id) {
			most = max(most, len(p.Replicas))
		}
	}
	return most
}

// Recommission implements api.Cluster.
func (ad *Admin) Recommission(ctx context.Context, id api.BrokerID) error {
	_, err := ad.node.Propose(ctx, &metadata.SetDraining{ID: id, Draining: false, Rebalance: true})
	return ad.route.Error(err, nil)
}

// Rebalance implements api.Cluster.
func (ad *Admin) Rebalance(ctx context.Context, dryRun bool) (api.RebalancePlan, error) {
	if _, err := ad.stateToPlan(ctx, dryRun); err != nil {
		return api.RebalancePlan{}, err
	}
	plan := controller.PlanRebalance(ad.cfg.View())
	if dryRun || len(plan.Moves) == 0 && plan.LeaderTransfers == 0 {
		return plan, nil
	}
	_, err := ad.node.Propose(ctx, &metadata.SetRebalance{On: true, Everything: true})
	return plan, ad.route.Error(err, nil)
}
