package partition

import (
	"math"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// stallReplay takes all the memory that a replica may reserve for a replay.
func stallReplay(r *Replica) (release func()) {
	first, second := r.log.Reserve(math.MaxInt64), r.log.Reserve(math.MaxInt64)
	return func() { first(); second() }
}

// behindFollower returns a follower whose raft has queued committed entries, which wait for memory.
func behindFollower(t *testing.T) (c *cluster, n *node, release func()) {
	c = newCluster(t, 3, func(cfg *Config) { cfg.Limits.TailCacheBytes, cfg.Settings.SegmentBytes = -1, 256<<10 })
	n = c.followers()[0]
	release = stallReplay(n.rep)
	c.fill(8, 100<<10)
	c.fill(8, 1000)
	last := c.leader().rep.raft.LastIndex()
	c.eventually("raft has queued all entries", func() bool { return n.rep.raft.AppliedIndex() >= last })
	if _, end := n.rep.Bounds(); end != 0 {
		t.Errorf("%d batches were loaded without a reservation", end)
	}
	return c, n, release
}

func TestReplayWaitsForMemory(t *testing.T) {
	c, _, release := behindFollower(t)
	release()
	c.ensureSame()
}

func TestReplayVerifiesWhatItLoads(t *testing.T) {
	c, n, release := behindFollower(t)
	n.disk.Add(vfs.Rule{Op: vfs.OpRead, Glob: "*.log", FlipBit: 8 * 50_000})
	release()
	c.eventually("the replica fails", func() bool { return n.count(EventFailed) == 1 })
	if _, end := n.rep.Bounds(); end != 0 {
		t.Errorf("%d batches were applied after a corrupt one", end)
	}
}

// A leader's checkpoint replaces the log while entries of that log still wait to be loaded.
func TestCheckpointSupersedesAReplay(t *testing.T) {
	c, n, release := behindFollower(t)
	c.isolate(n)
	c.fill(8, 100<<10)
	leader := c.leader().rep
	if _, err := leader.DeleteRecords(testContext(t), -1); err != nil {
		t.Fatal(err)
	}
	_, end := leader.Bounds()
	for _, other := range c.nodes {
		c.eventually("the others have trimmed", func() bool { return other == n || other.rep.log.FirstOffset() == end })
	}
	c.heal()
	c.eventually("the checkpoint is installed", func() bool { return n.rep.log.FirstOffset() == end })
	release()
	c.fill(2, 10_000)
	c.ensureSame()
	if err := n.rep.broken(); err != nil {
		t.Error(err)
	}
}

func TestReplayStep(t *testing.T) {
	var logs []*raft.Log
	for _, size := range []int{replayStepBytes / 2, replayStepBytes / 2, maxEntryBytes, 200} {
		l := &raft.Log{Type: raft.LogCommand}
		transport.Defer(l, size)
		logs = append(logs, l)
	}
	for _, want := range []int64{replayStepBytes, maxEntryBytes, 200} {
		n, bytes := replayStep(logs)
		if bytes != want {
			t.Fatalf("a step of %d bytes, want %d", bytes, want)
		}
		logs = logs[n:]
	}
}

func TestRecoveryPointSparesTheReplay(t *testing.T) {
	c := newCluster(t, 1)
	c.fill(10, 10_000)
	n := c.leader()
	want := n.rep.Status()
	if got := n.rep.RecoveryBytes(); got < 2*10*10_000 {
		t.Errorf("%d bytes are to be scanned and replayed", got)
	}
	if err := n.rep.AdvanceRecoveryPoint(); err != nil || n.rep.RecoveryBytes() != 0 {
		t.Fatalf("%v, with %d bytes left", err, n.rep.RecoveryBytes())
	}
	c.eventually("the checkpoint is durable", func() bool {
		return n.rep.keeper.durableIndex() == raftlog.Index(want.AppliedIndex)
	})
	c.crashAll()
	n.start()
	if got := c.leader().rep.Status(); got.Digest != want.Digest || n.rep.RecoveryBytes() >= 10_000 {
		t.Errorf("digest %x, want %x; %d bytes were scanned or replayed", got.Digest, want.Digest, n.rep.RecoveryBytes())
	}
}
