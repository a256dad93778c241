package replicas

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

// onTheMove is a State in which the partition of removalFixture is on its way from broker 2 to broker 3.
func onTheMove(former ...metadata.Replica) *metadata.State {
	s := metadata.NewState()
	s.NextGroup = 8
	s.Topics["orders"] = &metadata.Topic{Name: "orders", Partitions: []*metadata.Partition{{
		Topic: "orders", Group: 7, Generation: 4, Revision: 3, Settled: 1, Former: former,
		Initial:  []metadata.Replica{{Broker: 1, ServerID: "1-x-1"}},
		Voters:   []metadata.Replica{{Broker: 2, ServerID: "2-y-2"}},
		Replicas: []metadata.Replica{{Broker: 3, ServerID: "3-z-4"}},
	}}}
	return s
}

// TestRemovedReplicaStaysRemoved: a pass has listed a directory whose removal has begun, and the partition moves again.
// The replica must not be opened. It would be made anew, and begin the group a second time.
func TestRemovedReplicaStaysRemoved(t *testing.T) {
	m, fs, d := removalFixture(t)
	s, listed := onTheMove(), []replicaDir{d}
	if want := m.wanted(s, listed, nil); want[d.group].serverID != "1-x-1" {
		t.Errorf("before the removal, %q is wanted", want[d.group].serverID)
	}
	m.removals.begin(d, true)
	if want := m.wanted(s, listed, nil); len(want) > 0 {
		t.Errorf("during the removal, %s is wanted", want[d.group].serverID)
	}
	fs.result <- nil
	m.removals.wg.Wait()
	if want := m.wanted(s, listed, nil); len(want) > 0 {
		t.Errorf("after the removal, %s is wanted", want[d.group].serverID)
	}
}

// TestOldDirectoryDisplacesNoVoter: the directory of an earlier replica is still there, beside that of a replica that
// is not desired any more and may have a vote.
func TestOldDirectoryDisplacesNoVoter(t *testing.T) {
	m, _, d := removalFixture(t)
	if err := os.Mkdir(filepath.Join(m.dir, "orders-0.7-3"), 0o750); err != nil {
		t.Fatal(err)
	}
	if err := m.cfg.Stable.Replace(d.group, markerKey, []byte("1-x-3")); err != nil {
		t.Fatal(err)
	}
	dirs, err := m.listDirs()
	if err != nil {
		t.Fatal(err)
	}
	s := onTheMove(metadata.Replica{Broker: 1, ServerID: "1-x-3"})
	if got := m.wanted(s, dirs, nil)[d.group].serverID; got != "1-x-3" {
		t.Errorf("%q is wanted", got)
	}
}
