package partition

import (
	"io"
	"sync/atomic"
	"testing"
)

// guardedMachine counts its checkpoints, and those that were made while others could use the state.
type guardedMachine struct {
	wordMachine
	state           atomic.Pointer[state]
	made, unguarded atomic.Int32
}

func (m *guardedMachine) Checkpoint() ([]byte, error) {
	m.made.Add(1)
	if s := m.state.Load(); s != nil && s.mu.TryRLock() {
		s.mu.RUnlock()
		m.unguarded.Add(1)
	}
	return m.wordMachine.Checkpoint()
}

// TestLastCheckpointKeepsDigestsOut: a leader may ask for the digest of a replica that is being closed. Both put the
// machine's bytes into the state, and take them out again. If they overlap, the checkpoint lacks the machine.
func TestLastCheckpointKeepsDigestsOut(t *testing.T) {
	machine := &guardedMachine{}
	n := newCluster(t, 1, func(c *Config) { c.Machine = machine }).leader()
	machine.state.Store(n.rep.state)
	if _, err := n.rep.Propose(t.Context(), []byte("\x80word")); err != nil {
		t.Fatal(err)
	}
	n.stop()
	if made, unguarded := machine.made.Load(), machine.unguarded.Load(); made == 0 || unguarded > 0 {
		t.Errorf("%d of %d checkpoints were made without the state's lock", unguarded, made)
	}
}

// Raft installs a snapshot in the log and then restores the state from it. If it is shut down in between, the state is
// older than the beginning of the log.
func TestCloseBetweenInstallAndRestore(t *testing.T) {
	c := newCluster(t, 3, func(cfg *Config) {
		cfg.Settings.SegmentBytes = 8 << 10
		cfg.Settings.RetentionBytes = 20 << 10
	})
	c.fill(5, 500)
	c.waitReplicated()
	leader, behind := c.leader(), c.followers()[0]
	c.isolate(behind)
	c.fill(200, 500)
	c.eventually("old segments are removed", func() bool {
		leader.rep.upkeep.wakeUp()
		start, _ := leader.rep.Bounds()
		first, _ := leader.rep.log.FirstIndex()
		return start > 150 && first > 100
	})
	leader.rep.keeper.work.close() // so that the snapshot stays between List and Open
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	snapshots, err := leader.rep.log.Snapshots().List()
	must(err)
	meta, source, err := leader.rep.log.Snapshots().Open(snapshots[0].ID)
	must(err)
	sink, err := behind.rep.log.Snapshots().Create(meta.Version, meta.Index, meta.Term, meta.Configuration,
		meta.ConfigurationIndex, nil)
	must(err)
	_, err = io.Copy(sink, source)
	must(err)
	must(sink.Close())

	behind.stop()
	behind.start()
	applied := behind.rep.Status().AppliedIndex
	if applied != meta.Index {
		t.Errorf("after the restart %d is applied; the snapshot is at %d", applied, meta.Index)
	}
	c.heal()
	c.fill(5, 500)
	c.ensureSame()
}
