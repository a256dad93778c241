package partition

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// holdSyncs keeps the segments of some replicas from being synced until release is called.
func holdSyncs(t *testing.T, nodes ...*node) (release func()) {
	for _, n := range nodes[0].c.running() { // a commit does not mean that any one replica has synced
		if err := n.rep.log.Sync(); err != nil {
			t.Fatal(err)
		}
	}
	held := make(chan struct{})
	for _, n := range nodes {
		n.disk.Add(vfs.Rule{Op: vfs.OpSync, Glob: "*.log", Until: held})
	}
	release = sync.OnceFunc(func() { close(held) })
	t.Cleanup(release)
	return release
}

// A leader acknowledges, applies and serves batches that it never syncs, and asks for checkpoints of them. Then all
// replicas lose their power, and the majority with the fewest copies comes back first.
func TestLeaderLosesWhatItHasServed(t *testing.T) {
	for _, replicas := range []int{3, 5} {
		for _, size := range []int{10, pipelineBytes} {
			t.Run(fmt.Sprintf("%d replicas, %d bytes", replicas, size), func(t *testing.T) {
				c := newCluster(t, replicas, func(cfg *Config) { cfg.Limits.CheckpointBytes = 1 })
				c.fill(2, size)
				c.waitReplicated()
				order := append([]*node{c.leader()}, c.followers()...)
				leader, minority := order[0], replicas/2
				release := holdSyncs(t, order[:minority]...)
				c.fill(3, size)
				served := readAll(t, leader.rep)
				for _, n := range order {
					n.mem.Crash(nil)
				}
				release()
				c.crashAll()

				leader.start()
				if next := leader.rep.log.NextOffset(); next > 2 {
					t.Fatalf("the leader has kept %d records, so the test proves nothing", next)
				}
				for _, n := range order[1 : minority+1] {
					n.start()
				}
				if got := readAll(t, c.leader().rep); !slices.Equal(got, served) {
					t.Fatalf("the new leader has %d bytes that differ from the %d that were served", len(got), len(served))
				}
				for _, n := range order[minority+1:] {
					n.start()
				}
				c.fill(1, size)
				c.ensureSame()
			})
		}
	}
}

// A leader is deposed while its disk pauses. Its followers have committed a part of its unsynced entries, and they
// replace the rest. Then all replicas lose their power, and the deposed leader is one of the first majority.
func TestUnsyncedEntriesArePartlyReplaced(t *testing.T) {
	for _, size := range []int{10, pipelineBytes} {
		t.Run(fmt.Sprintf("%d bytes", size), func(t *testing.T) {
			c := newCluster(t, 3)
			c.fill(2, size)
			c.waitReplicated()
			deposed, followers := c.leader(), c.followers()
			release := holdSyncs(t, deposed)
			c.fill(3, size)
			served := readAll(t, deposed.rep)

			c.isolate(deposed)
			outcome := make(chan error, 1)
			deposed.rep.AppendAsync(t.Context(), AppendRequest{Batch: recordtest.Batch(2, size)},
				func(_ AppendResult, err error) { outcome <- err })
			c.eventually("the isolated leader has written a batch", func() bool {
				return deposed.rep.log.NextOffset() == 7
			})
			elected := c.leader(followers...)
			if _, err := elected.rep.Append(t.Context(), AppendRequest{Batch: recordtest.Batch(1, size)}); err != nil {
				t.Fatal(err)
			}
			want := readAll(t, elected.rep)
			if !bytes.HasPrefix(want, served) || len(records(t, elected.rep)) != 6 {
				t.Fatal("the new leader does not have the five records that were served, and one of its own")
			}

			c.heal()
			release()
			if err := <-outcome; err == nil {
				t.Error("the batch that only the deposed leader had was acknowledged")
			}
			c.ensureSame()
			c.crashAll()
			deposed.start()
			followers[0].start()
			if got := readAll(t, c.leader().rep); !slices.Equal(got, want) {
				t.Fatalf("the %d bytes after the power failure differ from the %d before it", len(got), len(want))
			}
			followers[1].start()
			c.ensureSame()
		})
	}
}

// Two followers are a majority of three voters, but not of the four or two that a change leaves.
func TestMajorityFollowsTheConfiguration(t *testing.T) {
	c := newCluster(t, 3)
	c.fill(1, 10)
	leader, followers := c.leader(), c.followers()
	added := c.addNode(1)
	added.start()
	for _, step := range []struct {
		voters []raft.Server
		slow   []*node
	}{
		{append(slices.Clone(c.first), added.server), []*node{leader, added}},
		{[]raft.Server{leader.server, followers[0].server}, []*node{leader}},
	} {
		c.reconcile(step.voters)
		leader.disk.Clear() // only the first rule that matches applies
		release := holdSyncs(t, step.slow...)
		acknowledged := make(chan error, 1)
		leader.rep.AppendAsync(t.Context(), AppendRequest{Batch: recordtest.Batch(1, 10)},
			func(_ AppendResult, err error) { acknowledged <- err })
		select {
		case err := <-acknowledged:
			t.Fatalf("the append has ended without a majority of %d voters: %v", len(step.voters), err)
		case <-time.After(200 * time.Millisecond):
		}
		release()
		if err := <-acknowledged; err != nil {
			t.Fatal(err)
		}
	}
}
