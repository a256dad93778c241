package partition

import (
	"testing"

	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// TestFollowerKeepsTheLastOfItsDisk: it stays behind while the others are a quorum, and catches up when it has space.
func TestFollowerKeepsTheLastOfItsDisk(t *testing.T) {
	c := newCluster(t, 3)
	short := c.followers()[0]
	short.mem.SetFreeBytes(1)
	c.eventually("the follower stays behind", func() bool {
		c.mustAppend(recordtest.Batch(1, 10))
		return short.rep.ShortOfSpace() && short.rep.raft.LastIndex()+20 < c.leader().rep.raft.LastIndex()
	})
	short.mem.SetFreeBytes(1 << 40)
	c.fill(1, 10)
	c.ensureSame()
}

// TestQuorumNeedsTheLastOfADisk: what a leader has taken is committed although all its followers are short of space.
func TestQuorumNeedsTheLastOfADisk(t *testing.T) {
	c := newCluster(t, 3)
	for _, n := range c.followers() {
		n.mem.SetFreeBytes(1)
	}
	c.fill(3, 10)
}
