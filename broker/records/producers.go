package records

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// producerIDs is this broker's block of producer IDs. The goroutine that holds turn (capacity 1) owns next and end,
// also while it fetches a new block. So one block is fetched at a time. The others wait for as long as their callers
// do.
type producerIDs struct {
	turn      chan struct{}
	next, end int64
	// available says that next is below end. Any goroutine may read it.
	available atomic.Bool
	// fetching is not nil while awaitProducerIDs fetches a block, and is closed when callers are to stop waiting for
	// that. outboxes.mu guards it.
	fetching <-chan struct{}
}

// producerBlock is how many IDs a broker takes at a time; the rest of a block is given up when the broker stops.
const producerBlock = 1000

// InitProducer implements api.Log.
func (l *Log) InitProducer(ctx context.Context) (id api.ProducerID, err error) {
	err = l.withBlock(ctx, func(ids *producerIDs) {
		id.ID = ids.next
		ids.next++
	})
	return id, err
}

// withBlock calls use with a block that has an ID left.
func (l *Log) withBlock(ctx context.Context, use func(*producerIDs)) error {
	ctx, cancel := l.route.Deadline(ctx)
	defer cancel()
	ids := &l.producers
	select {
	case ids.turn <- struct{}{}:
		defer func() { <-ids.turn }()
	case <-ctx.Done():
		return api.Errorf(api.CodeRequestTimedOut,
			"no producer ID yet, the metadata group does not answer: %w", ctx.Err())
	}
	s := l.route.Metadata.Latest()
	if r := s.Recovery; r != nil && ids.next < r.FirstProducerID {
		ids.next = ids.end // so that an ID tells whether it is older than the recovery
	}
	if s.Level >= feature.MirroredState && ids.next < partition.FirstPortableProducerID {
		ids.next = ids.end
	}
	if ids.next == ids.end {
		cmd := &metadata.AllocateProducerIDs{Count: producerBlock, From: lowestProducerID(s)}
		res, err := l.route.Metadata.Propose(ctx, cmd)
		if err != nil {
			return l.route.Error(err, nil)
		}
		ids.next, ids.end = res.FirstProducerID, res.FirstProducerID+producerBlock
	}
	use(ids)
	ids.available.Store(ids.next < ids.end)
	return nil
}

// ReserveProducerIDs fetches this broker's first block of producer IDs, so that idempotent producers can still start
// if the metadata group loses its quorum later. It waits for at most LeaderWait.
func (l *Log) ReserveProducerIDs(ctx context.Context) { l.awaitProducerIDs(ctx) }

// awaitProducerIDs reports whether a relay can get a producer ID without the metadata group. If there is none left, it
// fetches a block in the background. Callers wait only for the first LeaderWait of that fetch, so a metadata group
// without a quorum does not delay each of them.
func (l *Log) awaitProducerIDs(ctx context.Context) bool {
	if l.producers.available.Load() {
		return true
	}
	if deadline, ok := ctx.Deadline(); ok { // the other half is for the append without a producer ID
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	select {
	case <-l.fetchBlock():
	case <-ctx.Done():
	}
	return l.producers.available.Load()
}

// fetchBlock starts a fetch unless one is under way, and returns producerIDs.fetching.
func (l *Log) fetchBlock() <-chan struct{} {
	o, ids := &l.outboxes, &l.producers
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return l.ctx.Done()
	}
	if ids.fetching == nil {
		waiting, cancel := context.WithTimeout(l.ctx, l.route.LeaderWait)
		ids.fetching = waiting.Done()
		o.wg.Go(func() {
			defer cancel()
			_ = l.withBlock(l.ctx, func(*producerIDs) {}) // after an error, the next caller tries again
			o.mu.Lock()
			defer o.mu.Unlock()
			ids.fetching = nil
		})
	}
	return ids.fetching
}
