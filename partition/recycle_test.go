package partition

import (
	"slices"
	"sync/atomic"
	"testing"
)

// erasingBuffers erases what it gets back, so that every test of a cluster exposes a late reader.
type erasingBuffers struct{ recycled atomic.Int64 }

func (*erasingBuffers) Get(n int) []byte { return make([]byte, n) }

func (e *erasingBuffers) Put(b []byte) {
	clear(b)
	e.recycled.Add(1)
}

func TestFollowersRecycleBuffersAcrossElections(t *testing.T) {
	c := newCluster(t, 3)
	for range 2 {
		want := c.buffers.recycled.Load() + 50
		c.eventually("followers recycle buffers", func() bool {
			c.fill(10, 4<<10)
			return c.buffers.recycled.Load() >= want
		})
		old := c.leader()
		others := slices.DeleteFunc(c.running(), func(n *node) bool { return n == old })
		c.isolate(old)
		c.leader(others...)
		c.heal()
	}
	c.waitReplicated()
	c.ensureSame()
}
