package transport

import "sync"

// flusher makes the entries durable that the leaders of this broker have just sent. One goroutine waits for the sync
// that they share.
type flusher struct {
	wake chan struct{}

	mu    sync.Mutex
	queue []pendingFlush // at most one for each group and term
	ended bool
}

// pendingFlush makes the log of a term's leader durable up to an index.
type pendingFlush struct {
	g           *Group
	term, index uint64
}

// begin hands the flush to the flusher, or to a goroutine of its own. The group's Close waits for it.
func (p pendingFlush) begin() {
	g := p.g
	shared := g.prepareShared(p.index)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ended {
		return
	}
	g.wg.Add(1)
	if shared {
		shared = g.t.flusher.add(p)
	}
	if !shared {
		go p.run()
	}
}

// prepareShared hands entries to the next sync that all groups share, and reports whether the flusher may wait for it.
func (g *Group) prepareShared(index uint64) (shared bool) {
	if !g.sharesSyncs() || g.opts.Priority { // the flusher may be waiting for many other groups
		return false
	}
	return g.opts.PrepareFlush(index)
}

// run waits for the disk, and begins the flush of what was sent meanwhile.
func (p pendingFlush) run() {
	g := p.g
	defer g.wg.Done()
	if err := g.flush(p.index); err != nil {
		g.durability.fail(err)
		return
	}
	next := g.durability.noteFlushed(p.term, g.t.now())
	if next != 0 {
		pendingFlush{g, p.term, next}.begin()
	}
}

// add queues a flush. It returns false if the flusher has ended.
func (f *flusher) add(p pendingFlush) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return false
	}
	f.queue = append(f.queue, p)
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
			p.run()
		}
		clear(round)
	}
}
