package metadata

import (
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// recovering is a cluster of four brokers at level 9, whose topic has one partition on brokers 2, 3 and 1.
type recovering struct {
	*State
	t *testing.T
}

var lostTwo = []Member{{2, "b"}, {3, "c"}}

func registering(id api.BrokerID, incarnation string) *RegisterBroker {
	return &RegisterBroker{Broker: Broker{ID: id, Incarnation: incarnation, Levels: feature.Supported()}}
}

func newRecovering(t *testing.T) *recovering {
	c := &recovering{NewState(), t}
	c.do(&InitCluster{ClusterID: "c", Level: 9}, registering(1, "a"), registering(2, "b"), registering(3, "c"),
		registering(4, "d"),
		&CreateTopic{Name: "t", ID: [16]byte{1}, ReplicationFactor: 3, Assignment: [][]api.BrokerID{{2, 3, 1}}})
	return c
}

func (c *recovering) do(commands ...Command) {
	c.t.Helper()
	for _, cmd := range commands {
		var err error
		if c.State, _, err = Next(c.State, c.Version+1, cmd); err != nil {
			c.t.Fatalf("%s: %v", cmd.kind(), err)
		}
	}
}

func (c *recovering) partition() *Partition { return c.Topic("t").Partitions[0] }

func (c *recovering) force(id string, action RecoveryAction, survivor Replica) {
	c.t.Helper()
	c.do(&ForcePartitions{ID: id,
		Partitions: []RecoveredPartition{{Group: 1, Action: action, Survivor: survivor, Term: 10_002}}})
}

func TestRecoveryBansLostBrokersAndAdmitsReplacements(t *testing.T) {
	c := newRecovering(t)
	begin := &BeginRecovery{ID: "r", TimeMs: 5, Lost: lostTwo}
	c.do(begin)
	before := c.State
	c.do(begin)
	if c.State != before || c.Level != feature.Recovery || c.Recovery.PreviousLevel != 9 || c.ExpiryPaused("t") {
		t.Errorf("level %d, record %+v", c.Level, c.Recovery)
	}
	if _, _, err := Next(c.State, 99, registering(2, "b")); api.CodeOf(err) != api.CodePolicyViolation {
		t.Errorf("a lost broker registers: %v", err)
	}
	c.do(registering(2, "new"))
	if c.Brokers[2].Draining || !c.Brokers[3].Draining || c.Brokers[3].AwaySinceMs != 5 {
		t.Errorf("replacement %+v, lost %+v", c.Brokers[2], c.Brokers[3])
	}
}

func TestForcedMetadataDeletesNothing(t *testing.T) {
	c := newRecovering(t)
	c.do(&BeginRecovery{ID: "r", TimeMs: 5, Lost: lostTwo, MetadataForced: true, Unknown: []transport.GroupID{7}})
	if c.NextGroup <= 7 || c.PartitionDeleted(7) || c.GroupDeleted(7, c.Groups()) {
		t.Errorf("an unknown group is not kept; the next group is %d", c.NextGroup)
	}
	if !c.ExpiryPaused("") || !c.ExpiryPaused("t") || c.PausedAtMs(c.Topic("t")) != 5 {
		t.Error("retention is not paused")
	}
	c.do(&ResumeRetention{})
	if c.ExpiryPaused("") || c.ExpiryPaused("t") {
		t.Error("retention is still paused")
	}
}

func TestForcingOverridesAMove(t *testing.T) {
	c := newRecovering(t)
	p := c.partition()
	survivor := p.Replicas[2]
	c.do(&Reassign{Changes: []TargetChange{{Group: 1, TP: p.TP(), Target: []api.BrokerID{2, 3, 4}}}})
	c.do(&SetReplicas{Changes: []ReplicaChange{{Group: 1, TP: p.TP(), Revision: c.partition().Revision,
		Replicas: []Replica{p.Replicas[0], p.Replicas[1], {Broker: 4}}}}})
	c.do(&BeginRecovery{ID: "r", Lost: lostTwo})
	c.force("r", PartitionForced, survivor)
	c.do(&Report{Partitions: []PartitionReport{{TP: p.TP(), Group: 1, Leader: 2, Epoch: 9}}})
	p = c.partition()
	if !slices.Equal(BrokerIDs(p.Replicas), []api.BrokerID{1, 3, 4}) || !slices.Equal(p.Voters, []Replica{survivor}) ||
		p.Reassignment != nil || p.Leader != api.NoBroker || *p.Forced != (Forced{survivor.ServerID, 10_002, 4}) {
		t.Errorf("%+v", p)
	}
	if !c.Recovering(1) {
		t.Error("the partition is not recovering")
	}
	c.do(&FinishRecovery{ID: "r", TimeMs: 7})
	if c.Recovering(1) || c.Recovery.Find(1) == nil {
		t.Errorf("after the end: %+v", c.Recovery)
	}
}

func TestForcingAdoptsAnUnknownReplica(t *testing.T) {
	c := newRecovering(t)
	c.do(&BeginRecovery{ID: "r", Lost: lostTwo})
	survivor := Replica{Broker: 4, ServerID: ServerID(4, "d", 9)}
	c.force("r", PartitionForced, survivor)
	if local, _ := c.partition().Local(4, "d"); local != survivor || c.partition().Generation != 9 {
		t.Errorf("%+v", c.partition())
	}
}

func TestLaterRecoveryTakesOverFromAnUnfinishedOne(t *testing.T) {
	c := newRecovering(t)
	c.do(&BeginRecovery{ID: "first", Lost: lostTwo, MetadataForced: true})
	c.force("first", PartitionOffline, Replica{})
	if c.Recovering(1) {
		t.Error("an offline partition is recovering")
	}
	c.do(&BeginRecovery{ID: "second", Lost: []Member{{1, "a"}}, RecreateEmpty: true}, &FinishRecovery{ID: "first"})
	c.force("second", PartitionRecreated, Replica{Broker: 4})
	r, p := c.Recovery, c.partition()
	if !r.MetadataForced || len(r.Lost) != 3 || len(r.Partitions) != 1 || r.Partitions[0].Survivor != p.Replicas[0] ||
		p.Replicas[0].ServerID != ServerID(4, "d", 4) || p.RecreatedTerm != 10_002 {
		t.Errorf("%+v\n%+v", r, p)
	}
}

func TestFindingsAreBounded(t *testing.T) {
	c := newRecovering(t)
	c.do(&BeginRecovery{ID: "r", Lost: lostTwo}, &ForcePartitions{ID: "r"})
	var lines []string
	for i := range 2 * findingsMax {
		lines = append(lines, fmt.Sprintf("%-*d", 2*findingBytesMax, i))
	}
	c.do(NewAddFindings("r", lines[:1]), NewAddFindings("r", lines), NewAddFindings("r", []string{"late"}))
	got := c.Recovery.Findings
	if len(got) != findingsMax+1 || len(got[0]) != findingBytesMax || got[0] == got[1] {
		t.Errorf("%d findings, the first of %d bytes", len(got), len(got[0]))
	}
}

func TestLaterRecoveryKeepsThePauseAndTheMarkOfForcedMetadata(t *testing.T) {
	c := newRecovering(t)
	c.do(&BeginRecovery{ID: "first", TimeMs: 5, Lost: lostTwo, MetadataForced: true}, &ForcePartitions{ID: "first"},
		&FinishRecovery{ID: "first"}, &BeginRecovery{ID: "second", TimeMs: 900, Lost: lostTwo, RecreateEmpty: true})
	c.force("second", PartitionRecreated, Replica{Broker: 4})
	if at := c.PausedAtMs(c.Topic("t")); at != 5 || !c.Recovery.EverForced {
		t.Errorf("paused at %d, record %+v", at, c.Recovery)
	}
}
