package metadata

import (
	"errors"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Legacy says whether the first release created the cluster, and AdoptCluster has not been applied yet.
func (s *State) Legacy() bool { return s.ClusterID != "" && s.Level == 0 }

// Migrated says whether a partition exists and was created by the first release. A state without a feature level may
// be out of date, so it says true of every partition.
func (s *State) Migrated(tp api.TopicPartition) bool {
	p := s.Find(tp)
	return s.Level == 0 || p != nil && p.Group < s.MigratedBelow
}

// AdoptCluster gives a cluster of the first release its first feature level. Unlike RaiseLevel, it does not wait for
// brokers that are down: they can only return with a release that migrates their data directories.
type AdoptCluster struct{}

func (*AdoptCluster) kind() string       { return "adopt-cluster" }
func (*AdoptCluster) check(*State) error { return nil }

func (*AdoptCluster) apply(ch *change) (Result, error) {
	if ch.s.Legacy() {
		ch.s.Level, ch.s.MigratedBelow, ch.dirty = feature.Migration, ch.s.NextGroup, true
	}
	return Result{}, nil
}

// withLegacyRules returns a command that has the effect that c had in the first release. Brokers replay the log from
// different snapshots, so they would disagree if an old entry had another effect today.
func withLegacyRules(c Command) Command {
	switch c := c.(type) {
	case *RegisterBroker:
		return legacyRegister{c}
	case *RemoveBroker:
		return legacyRemove{c}
	}
	return c
}

// legacyRegister keeps a broker draining even if it returns with a new data directory.
type legacyRegister struct{ *RegisterBroker }

func (c legacyRegister) apply(ch *change) (Result, error) {
	if old := ch.s.Brokers[c.Broker.ID]; old != nil && old.Incarnation != c.Broker.Incarnation {
		renamed := *old
		renamed.Incarnation = c.Broker.Incarnation
		ch.putBroker(&renamed)
	}
	return c.RegisterBroker.apply(ch)
}

// legacyRemove removes any broker without replicas. It retires no incarnation, and changes no partition.
type legacyRemove struct{ *RemoveBroker }

func (c legacyRemove) apply(ch *change) (Result, error) {
	if ch.s.Brokers[c.ID] == nil {
		return Result{}, nil
	}
	if ch.s.ReplicasOn(c.ID) > 0 {
		return Result{}, api.Errorf(api.CodePolicyViolation, "broker %d has replicas", c.ID)
	}
	ch.ownBrokers()
	delete(ch.s.Brokers, c.ID)
	if ch.s.SetAt(c.ID) != nil {
		ch.setBrokerSettings(c.ID, nil)
	}
	return Result{}, nil
}

// StoredBrokers lists the brokers that the metadata in dir names, without starting Raft. Entries that may not be
// committed count too. No Node may have the directory open.
func StoredBrokers(dir string, identity *Identity, log hclog.Logger) (brokers []*Broker, err error) {
	n := &Node{cfg: Config{Dir: dir, Identity: identity}, log: log}
	logs, snapshots, err := n.openStores()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, logs.Close()) }()
	logs.fail = nil
	f := newFSM()
	index, err := f.restoreNewest(snapshots)
	if err != nil {
		return nil, err
	}
	for index++; index <= logs.last; index++ {
		var entry raft.Log
		if err := logs.GetLog(index, &entry); err != nil {
			return nil, err
		}
		if entry.Type == raft.LogCommand {
			f.Apply(&entry)
		}
	}
	return f.state.Load().SortedBrokers(), nil
}

// restoreNewest restores the newest snapshot and returns its index, or 0 if there is none.
func (f *fsm) restoreNewest(snapshots raft.SnapshotStore) (uint64, error) {
	list, err := snapshots.List()
	if err != nil || len(list) == 0 {
		return 0, err
	}
	meta, r, err := snapshots.Open(list[0].ID)
	if err != nil {
		return 0, err
	}
	return meta.Index, f.Restore(r)
}
