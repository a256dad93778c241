package partition

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// TestCommitWaitsForDisks: raft takes an entry for stored that is only written. Still nothing is committed before a
// quorum has synced it, and a leader's sync does not hold up its replication.
func TestCommitWaitsForDisks(t *testing.T) {
	for name, tc := range map[string]struct {
		replicas int
		slow     func(*cluster) []*node
	}{
		"only voter":                       {1, func(c *cluster) []*node { return c.nodes }},
		"leader and one follower":          {3, func(c *cluster) []*node { return []*node{c.leader(), c.followers()[0]} }},
		"leader and two of four followers": {5, func(c *cluster) []*node { return append(c.followers()[:2], c.leader()) }},
		"both followers":                   {3, (*cluster).followers},
		"followers that still have flush=os": {3, func(c *cluster) []*node {
			for _, n := range c.followers() {
				s := *n.rep.settings.Load()
				s.Flush = raftlog.DurabilityOS
				n.rep.UpdateSettings(s)
			}
			return c.followers()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, tc.replicas)
			c.fill(1, 10)
			c.waitReplicated()
			leader := c.leader().rep
			release := holdSyncs(t, tc.slow(c)...)
			acknowledged := make(chan error, 1)
			leader.AppendAsync(context.Background(), AppendRequest{Batch: recordtest.Batch(1, 10)},
				func(_ AppendResult, err error) { acknowledged <- err })
			for _, n := range c.followers() {
				c.eventually("the follower has the batch", func() bool { return n.rep.log.NextOffset() == 2 })
			}
			select {
			case err := <-acknowledged:
				t.Fatalf("the append has ended while a quorum has not synced it: %v", err)
			case <-time.After(200 * time.Millisecond):
			}
			release()
			if err := <-acknowledged; err != nil {
				t.Fatal(err)
			}
		})
	}
}

// TestLeaderLosesWhatItHasSent: a leader whose sync fails has sent the batch already. It comes back without the batch,
// and all replicas agree.
func TestLeaderLosesWhatItHasSent(t *testing.T) {
	c := newCluster(t, 3)
	c.fill(1, 10)
	c.waitReplicated()
	leader := c.leader()
	release := holdSyncs(t, c.followers()[0]) // or the followers could commit the batch first
	leader.disk.Add(vfs.Rule{Op: vfs.OpSync, Glob: "*.log", Err: errors.New("the disk burns")})
	_, err := leader.rep.Append(context.Background(), AppendRequest{Batch: recordtest.Batch(1, 10)})
	if !errors.Is(err, ErrOutcomeUnknown) {
		t.Fatalf("append: %v", err)
	}
	release()
	leader.crash(nil)
	leader.disk.Clear()
	leader.start()
	c.fill(1, 10)
	c.waitReplicated()
	c.ensureSame()
}
