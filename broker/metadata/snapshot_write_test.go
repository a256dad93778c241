package metadata

import (
	"bytes"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestStreamedSnapshotKeepsState(t *testing.T) {
	for _, level := range []feature.Level{feature.Catalog - 1, feature.Catalog} {
		s, _, err := Next(sizedState(t, 3, 3, 2, 3), 3, &AlterGroup{Group: "\"<\\ü\n", PushOwner: &PushOwner{User: "ada"},
			Set: map[string]string{api.PushEndpoint: "https://example.com"}})
		if err != nil {
			t.Fatal(err)
		}
		s.Level = level
		stored, f := new(sink), newFSM()
		if err := (&snapshot{FormatVersion: snapshotVersion, State: s}).Persist(stored); err != nil {
			t.Fatal(err)
		}
		err = f.Restore(stored)
		if got, want := mustJSON(t, f.state.Load().Complete()), mustJSON(t, s.Complete()); !bytes.Equal(got, want) {
			t.Errorf("level %d: error %v, restored\n%s\nof\n%s", level, err, got, want)
		}
	}
}

func TestLargeSnapshotsAreRarer(t *testing.T) {
	c := newTestCluster(t, 1)
	c.bootstrap()
	c.register(1)
	n := c.leader()
	for _, name := range []string{"a", "b"} {
		c.propose(n, &CreateTopic{Name: name, ReplicationFactor: 1,
			Assignment: slices.Repeat([][]api.BrokerID{{1}}, entriesPerSnapshotStep/2)})
	}
	distance := func(want uint64) func() bool {
		return func() bool { return n.raft.ReloadableConfig().SnapshotThreshold == want }
	}
	c.eventually("twice the distance", distance(2*n.Node.cfg.Timing.SnapshotEvery))
	n.fsm.replayBytes.Add(replayBytesMax) // the commands above take it over the limit
	c.eventually("a snapshot is due or taken", func() bool { return distance(1)() || n.fsm.replayBytes.Load() == 0 })
}
