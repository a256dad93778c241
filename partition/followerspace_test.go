package partition

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

func TestExpiriesDoNotBypassTheFollowersReserve(t *testing.T) {
	full := &spaceGuard{reserve: 1 << 20, free: 1, next: time.Now().Add(time.Hour)}
	f := followerSpace{space: full, needed: func() bool { return false }}
	admitWith := func(c command) error {
		return f.admit([]*raft.Log{{Index: 1, Data: c.encode()}, {Index: 2, Data: recordtest.Batch(1, 10)}})
	}
	if err := admitWith(expireProducersCommand{[]int64{1}}); !errors.Is(err, ErrStorageFull) {
		t.Errorf("records behind an expiry: %v", err)
	}
	if err := admitWith(trimCommand{logStart: 1}); err != nil {
		t.Errorf("records behind a trim: %v", err)
	}
}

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
