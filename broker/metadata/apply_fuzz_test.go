package metadata

import (
	"maps"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/testvalue"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// seedCommands returns some commands that change the state of fuzzedCluster, and then one of each kind.
func seedCommands() []Command {
	tp := api.TopicPartition{Topic: "x"}
	commands := []Command{&InitCluster{ClusterID: "c"}, &RegisterBroker{Broker: Broker{ID: 1, Incarnation: "i"}},
		&CreateTopic{Name: "t", ReplicationFactor: 1, Assignment: [][]api.BrokerID{{0}}},
		&SetReplicas{[]ReplicaChange{{Group: 1, TP: tp, Replicas: []Replica{{Broker: 1}}}}},
		&Report{[]PartitionReport{{TP: tp, Group: 1, Leader: 1, Epoch: 1, Voters: []Replica{{0, "0-inc-1"}}}}},
		&QuarantineReplica{TP: tp, Group: 1, ServerID: "0-inc-1"}}
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		c := kinds[kind]()
		testvalue.Fill(c)
		commands = append(commands, c)
	}
	return commands
}

func fuzzedCluster(t *testing.T, level feature.Level) *machine {
	m := newMachine(t)
	m.must(&InitCluster{ClusterID: "test", Level: level})
	for id := range api.BrokerID(2) {
		m.must(&RegisterBroker{Broker: Broker{ID: id, Incarnation: "inc", Levels: feature.Supported()}})
	}
	m.must(&CreateTopic{Name: "x", ReplicationFactor: 2, Assignment: [][]api.BrokerID{{0, 1}}})
	return m
}

func FuzzCommand(f *testing.F) {
	for _, c := range seedCommands() {
		b, err := encodeCommand("r", c)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, level := range []feature.Level{0, feature.Newest} {
			m := fuzzedCluster(t, level)
			before := m.state.Load()
			frozen := mustJSON(t, before.Complete())
			o := m.Apply(&raft.Log{Index: 100, Data: b}).(outcome)
			if o.Failed && m.state.Load() != before {
				t.Fatal("a failed command changed the state")
			}
			if string(mustJSON(t, before.Complete())) != string(frozen) {
				t.Fatal("a published state was changed")
			}
			if err := (&snapshot{FormatVersion: 1, State: m.state.Load().Complete()}).check(); err != nil {
				t.Fatal(err)
			}
		}
	})
}
