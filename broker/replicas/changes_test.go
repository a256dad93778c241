package replicas

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Each change has a pass compare the groups that it affects, and tells the services that depend on it.
func TestScopeOfChanges(t *testing.T) {
	m := &Manager{hosted: map[transport.GroupID]*Replica{1: {}}}
	s := metadata.NewState()
	s.Level, s.Brokers[1] = feature.FanOut, &metadata.Broker{ID: 1, Incarnation: "x"}
	create := func(name string) metadata.Command {
		return &metadata.CreateTopic{Name: name, ReplicationFactor: 1, Assignment: [][]api.BrokerID{{1}, {1}}}
	}
	for i, step := range []struct {
		cmd  metadata.Command
		want string // groups, topics, all
	}{
		{create("a"), "[1 2] [a] false"},
		{create("b"), "[3 4] [b] false"},
		{&metadata.AlterTopic{Name: "a", Set: map[string]string{"retention.ms": "5"}}, "[1] [] false"},
		{&metadata.Report{Partitions: []metadata.PartitionReport{
			{TP: api.TopicPartition{Topic: "b"}, Group: 3, Leader: 1, Epoch: 1}}}, "[3] [] false"},
		{&metadata.AlterGroup{Group: "sub", Set: map[string]string{metadata.DeadLetterTopic: "b",
			api.SubscriptionTopic: api.TopicAndID("a", [16]byte{})}}, "[] [a] false"},
		{&metadata.AlterGroup{Group: "share", Set: map[string]string{metadata.ShareLock: "5000"}}, "[] [] true"},
		{&metadata.DeleteTopic{Name: "b"}, "[3 4] [b] true"},
		{&metadata.DeleteTopic{Name: "a", KeepBacklog: true}, "[1 2] [a " + api.RetainedTopic("a", [16]byte{}) + "] false"},
	} {
		next, _, err := metadata.Next(s, uint64(i+2), step.cmd)
		topics, all := concerned(s, next)
		got := fmt.Sprint(slices.Sorted(maps.Keys(m.scopeOf(s, next))), slices.Sorted(maps.Keys(topics)), all)
		if s = next; err != nil || got != step.want {
			t.Errorf("step %d: %s, error %v; want %s", i, got, err, step.want)
		}
	}
}
