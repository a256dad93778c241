package transport

import "sync"

// flusher makes the entries durable that the leaders of this broker have just sent. One goroutine waits for the sync
// that they share, so that each sender has to wait only for its follower.
type flusher struct {
	wake chan struct{}

	mu    sync.Mutex
	queue []pendingFlush // at most one for each sender
	ended bool
}

type pendingFlush struct {
	g     *Group
	index uint64
}

// beginFlush has the flusher make the log durable up to an index. It returns false if the caller has to do that. In
// either case the caller learns the outcome from its own call of flush.
func (g *Group) beginFlush(index uint64) bool {
	if !g.sharesSyncs() || g.opts.Priority { // the flusher may be waiting for many other groups
		return false
	}
	shared := g.opts.PrepareFlush(index)
	if !shared {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.ended && g.t.flusher.add(g, index)
}

// add queues a flush, for which the group's Close will wait. It returns false if the flusher has ended.
func (f *flusher) add(g *Group, index uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return false
	}
	g.wg.Add(1)
	f.queue = append(f.queue, pendingFlush{g, index})
	if len(f.queue) == 1 {
		tell(f.wake)
	}
	return true
}

// take returns the queue and puts an empty slice in its place. With end, nothing more is added.
func (f *flusher) take(empty []pendingFlush, end bool) []pendingFlush {
	f.mu.Lock()
	defer f.mu.Unlock()
	taken := f.queue
	f.queue, f.ended = empty, end
	return taken
}

// run flushes until stop is closed.
func (f *flusher) run(stop <-chan struct{}) {
	var round []pendingFlush
	for end := false; !end; {
		select {
		case <-f.wake:
		case <-stop:
			end = true
		}
		round = f.take(round[:0], end)
		for _, p := range round {
			_ = p.g.flush(p.index) // a failure is final, so the sender gets it too
			p.g.wg.Done()
		}
		clear(round)
	}
}
