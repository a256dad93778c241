package publish

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// An outbox is stalled while its queue refuses messages for lack of space: the disk is full, or the queue has reached a
// limit on its backlog. The messages wait, and their publishers are told that they are blocked. Only a full disk fails
// messages, and only those of an mq.FailFastPublisher.

// stall follows each attempt that was refused for lack of space. No attempt is in flight.
func (p *producer) stall(since time.Time) {
	p.blockPublishers()
	p.withdrawInterrupted()
	full := time.Since(since) >= mq.FullDiskWait && p.diskFull()
	p.s.mu.Lock()
	p.o.diskFull = full
	p.s.mu.Unlock()
	if full {
		p.failFast()
	}
}

// blockPublishers tells the publishers of all entries. One that waits for its confirm never reaches awaitRoom.
func (p *producer) blockPublishers() {
	p.s.mu.Lock()
	waiting := p.o.waiting // other goroutines only append
	p.s.mu.Unlock()
	for _, b := range p.batches {
		blockAll(b.entries)
	}
	blockAll(waiting)
}

func blockAll(entries []entry) {
	for i := range entries {
		entries[i].receipt.block(lowOnDisk)
	}
}

// diskFull tells a full disk from a limit on the backlog, which has the same error code.
func (p *producer) diskFull() bool {
	router, tp := p.s.cfg.Route, p.o.topicPartition()
	if _, err := p.leader(); err != nil {
		return api.CodeOf(err) == api.CodeStorageFull
	}
	partition := router.Metadata.Latest().Find(tp)
	if partition == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(p.s.ctx, mq.FullDiskWait)
	defer cancel()
	return router.Statuses(ctx, []*metadata.Partition{partition})[0].Full
}

// failFast gives an outcome to the entries whose publishers do not wait for space.
func (p *producer) failFast() {
	p.takeAll()
	failsFast := func(e entry) bool { return mq.FailsFast(e.receipt.publisher) }
	inDoubt := p.inDoubt()
	for _, b := range p.batches {
		if inDoubt {
			b.abandon()
		} else {
			p.withdraw(b, failsFast, errDiskFull)
		}
	}
	p.dropEmpty()
}

// withdrawInterrupted leaves moved messages to the next leader of their source, which would otherwise repeat them.
func (p *producer) withdrawInterrupted() {
	if !p.holds(entry.interrupted) || bool(p.inDoubt()) {
		return
	}
	p.takeAll()
	for _, b := range p.batches {
		p.withdraw(b, entry.interrupted, func(*mq.Queue) error { return moves.ErrInterrupted })
	}
	p.dropEmpty()
}

// holds reports whether any entry without an outcome is chosen.
func (p *producer) holds(chosen func(entry) bool) bool {
	p.s.mu.Lock()
	waiting := p.o.waiting // other goroutines only append
	p.s.mu.Unlock()
	found := slices.ContainsFunc(waiting, chosen)
	for _, b := range p.batches {
		found = found || slices.ContainsFunc(b.entries, chosen)
	}
	return found
}

func (p *producer) takeAll() {
	for entries := p.s.take(p.o, 0, batchBytes); entries != nil; entries = p.s.take(p.o, 0, batchBytes) {
		p.batches = append(p.batches, &batch{entries: entries})
	}
}

func (p *producer) dropEmpty() {
	p.batches = slices.DeleteFunc(p.batches, func(b *batch) bool { return len(b.entries) == 0 })
}

// withdraw fails and removes entries. No batch in doubt may remain, because the others get new sequence numbers.
func (p *producer) withdraw(b *batch, chosen func(entry) bool, cause func(*mq.Queue) error) {
	var failed []entry
	b.entries = slices.DeleteFunc(b.entries, func(e entry) bool {
		fails := chosen(e)
		if fails {
			failed = append(failed, e)
		}
		return fails
	})
	if len(failed) > 0 {
		p.s.finish(p.o, failed, cause(failed[0].Queue))
	}
}

// abandon fails entries but keeps them, because a batch that may be stored already must be repeated unchanged.
func (b *batch) abandon() {
	for i, e := range b.entries {
		if !mq.FailsFast(e.receipt.publisher) {
			continue
		}
		b.entries[i].receipt = &receipt{holder: e.receipt.holder, due: e.receipt.due}
		e.receipt.done(mq.Refuse(mq.Full, "%v, but this message may still be stored", errDiskFull(e.Queue)))
	}
}

// refusalOnFullDisk returns the error for a new message of a publisher that does not wait for space, or nil.
func (s *Service) refusalOnFullDisk(to []mq.Destination, p mq.Publisher) error {
	if !mq.FailsFast(p) {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range to {
		if o := s.outboxes[addressOf(d.Queue)]; o != nil && o.diskFull {
			return errDiskFull(d.Queue)
		}
	}
	return nil
}

func errDiskFull(q *mq.Queue) error {
	return mq.Refuse(mq.Full, "the disk is full: queue '%s' in vhost '%s' takes no messages", q.Name.Name, q.Name.VHost)
}
