package partition

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record/recordtest"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// uncacheSpy notes the most bytes of a segment that were dropped from the cache.
type uncacheSpy struct {
	vfs.FS
	most *atomic.Int64
}

type uncacheSpyFile struct {
	vfs.File
	most *atomic.Int64
}

func (s uncacheSpy) OpenFile(name string) (vfs.File, error) {
	f, err := s.FS.OpenFile(name)
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return uncacheSpyFile{f, s.most}, nil
}

func (f uncacheSpyFile) Uncache(n int64) { f.most.Store(max(n, f.most.Load())) }

// TestFollowersLeaveThePageCache, but for their newest entries. The leader's consumers need all of its own.
func TestFollowersLeaveThePageCache(t *testing.T) {
	dropped := map[string]*atomic.Int64{}
	c := newCluster(t, 3, func(cfg *Config) {
		id := string(cfg.LocalID)
		if dropped[id] == nil {
			dropped[id] = new(atomic.Int64)
		}
		cfg.FS, cfg.Settings.SegmentBytes = uncacheSpy{cfg.FS, dropped[id]}, 1<<30
	})
	for range 4 * 8 {
		c.mustAppend(recordtest.Batch(1, uncacheStep/8))
		c.waitReplicated()
	}
	leader := c.leader()
	for _, n := range c.nodes {
		most := dropped[string(n.server.ID)]
		if n != leader {
			c.eventually("a follower has dropped its older entries", func() bool { return most.Load() >= 2*uncacheStep })
		}
		if got := most.Load(); n == leader && got > 0 || got >= n.rep.log.Size() {
			t.Errorf("%s has dropped %d of %d bytes; %s leads", n.server.ID, got, n.rep.log.Size(), leader.server.ID)
		}
	}
}

// TestFollowersLeaveTheTailCache: an entry that is cached has the same memory each time that it is read.
func TestFollowersLeaveTheTailCache(t *testing.T) {
	c := newCluster(t, 3, func(cfg *Config) { cfg.Settings.SegmentBytes = 1 << 30 })
	for range 8 {
		c.mustAppend(recordtest.Batch(1, 8<<10))
		c.waitReplicated()
	}
	leader := c.leader()
	for _, n := range c.nodes {
		last, _ := n.rep.log.End()
		var once, again raft.Log
		for i := last - 4; len(once.Data) < 8<<10; i-- {
			if err := errors.Join(n.rep.log.GetLog(i, &once), n.rep.log.GetLog(i, &again)); err != nil {
				t.Fatal(err)
			}
		}
		if cached := &once.Data[0] == &again.Data[0]; cached != (n == leader) {
			t.Errorf("%s has entry %d in its cache: %t; %s leads", n.server.ID, once.Index, cached, leader.server.ID)
		}
	}
}
