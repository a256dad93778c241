package publish

import (
	"context"
	"slices"

	"golang.org/x/sync/semaphore"

	"github.com/flotilla-log/flotilla/broker/api"
)

// The copies of a message share its body while they wait in outboxes, but each batch in flight has its own bytes.
// Usually each copy is charged in full, so the bound on unconfirmed messages also bounds those batches. A large fan-out
// would exceed that bound by itself: 12 MB for 100 queues are 1.2 GB. So its copies are written a few at a time.
//
// The invariants:
//
//  1. A copy keeps its place in its outbox, so each queue keeps its order.
//  2. A batch with such a copy is encoded only when it fits into the window of its leader. Each leader has its own
//     window, so a broker that does not answer delays only the queues that it leads. Other batches need no window.
//  3. A batch has its part of the window for one attempt, and not while it waits for a retry or for disk space.
//  4. A producer waits for a window only when it has no attempt in flight, so the wait delays no earlier confirm.
//  5. A fan-out is charged for the bodies that it keeps in memory, and never more than its copies would be.

// fanOutWindowMax bounds the window of a leader, in bytes. The disks must store a window well within attemptTimeout.
const fanOutWindowMax = 32 << 20

// fanOut is what the copies of a large fan-out share. Service.mu guards it.
type fanOut struct {
	pending   int // bytes of the copies without an outcome
	chargeMax int // for those bytes
}

// newFanOut returns nil unless the copies of messages are much larger than the messages. Both sizes are in bytes.
func (s *Service) newFanOut(messages, copies int) *fanOut {
	if copies-messages <= s.limit/2 {
		return nil
	}
	return &fanOut{chargeMax: max(messages, s.limit/2)}
}

// count adds an entry to those without an outcome, or removes it if sign is -1. It returns the change of the broker's
// charge. The caller holds Service.mu.
func (e *entry) count(sign int) int {
	f := e.fanOut
	if f == nil {
		return sign * e.size
	}
	before := min(f.pending, f.chargeMax)
	f.pending += sign * (e.size - entryBytes)
	return sign*entryBytes + min(f.pending, f.chargeMax) - before
}

func inFanOut(entries []entry) bool {
	return slices.ContainsFunc(entries, func(e entry) bool { return e.fanOut != nil })
}

// awaitLeader returns the leader for an attempt. A batch of a large fan-out first waits for that leader's window. The
// caller calls release when the attempt has ended, even after an error.
func (p *producer) awaitLeader(b *batch) (leader api.BrokerID, release func(), err error) {
	leader, err = p.leader()
	for err == nil && inFanOut(b.entries) {
		awaited := leader
		release, err = p.s.awaitWindow(p.s.ctx, awaited, b.entries)
		if err != nil {
			break
		}
		leader, err = p.leader()
		if err == nil && leader == awaited {
			return leader, release, nil
		}
		release()
	}
	return leader, func() {}, err
}

// awaitWindow reserves room for a batch, in the order of the calls. A batch that is larger than the window goes alone.
func (s *Service) awaitWindow(ctx context.Context, leader api.BrokerID, entries []entry) (release func(), err error) {
	size, bytes := int64(min(s.limit, fanOutWindowMax)), int64(0)
	for i := range entries {
		bytes = min(bytes+int64(entries[i].size), size)
	}
	known, _ := s.windows.LoadOrStore(leader, semaphore.NewWeighted(size))
	window := known.(*semaphore.Weighted)
	if err := window.Acquire(ctx, bytes); err != nil {
		return nil, err
	}
	return func() { window.Release(bytes) }, nil
}
