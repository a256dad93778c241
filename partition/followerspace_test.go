package partition

import (
	"testing"

	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// TestFollowerKeepsTheLastOfItsDisk: it stays behind while the others are a quorum, and goes on when they are not.
func TestFollowerKeepsTheLastOfItsDisk(t *testing.T) {
	c := newCluster(t, 3)
	followers := c.followers()
	short := followers[0]
	short.mem.SetFreeBytes(1)
	c.eventually("the follower stays behind", func() bool {
		c.mustAppend(recordtest.Batch(1, 10))
		return short.rep.ShortOfSpace() && short.rep.raft.LastIndex()+5 < c.leader().rep.raft.LastIndex()
	})
	followers[1].stop()
	c.mustAppend(recordtest.Batch(1, 10))
}
