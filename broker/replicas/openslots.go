package replicas

import (
	"container/heap"
	"context"
	"sync"

	"github.com/flotilla-log/flotilla/partition/transport"
)

// opensAtOnce is how many replicas a broker opens at a time. More than the processors: a new replica mostly waits for
// the disk, which takes the waits of many together.
const opensAtOnce = 128

// openSlots lets a few replicas open at a time, the group with the lowest number first. All brokers open them in the
// same order, so after a restart of everything the first groups have a quorum, and a leader, while the others still
// wait for their turn.
type openSlots struct {
	mu      sync.Mutex
	free    int
	waiting openQueue
}

// waitingOpen is a replica that waits for its slot.
type waitingOpen struct {
	group transport.GroupID
	slot  chan struct{} // closed when the slot is there
	place int           // in the queue; -1: it has the slot
}

func newOpenSlots(n int) *openSlots { return &openSlots{free: n} }

// take waits for a slot, or returns the error of ctx.
func (s *openSlots) take(ctx context.Context, group transport.GroupID) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	w := s.enqueue(group)
	if w == nil {
		return nil
	}
	select {
	case <-w.slot:
		return nil
	case <-ctx.Done():
	}
	if has := s.withdraw(w); has {
		s.give()
	}
	return ctx.Err()
}

// enqueue takes a free slot and returns nil, or else puts the group into the queue.
func (s *openSlots) enqueue(group transport.GroupID) *waitingOpen {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.free > 0 {
		s.free--
		return nil
	}
	w := &waitingOpen{group: group, slot: make(chan struct{})}
	heap.Push(&s.waiting, w)
	return w
}

// withdraw takes w out of the queue, unless it has got its slot meanwhile.
func (s *openSlots) withdraw(w *waitingOpen) (has bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.place < 0 {
		return true
	}
	heap.Remove(&s.waiting, w.place)
	return false
}

// give hands the slot to the next.
func (s *openSlots) give() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiting) == 0 {
		s.free++
		return
	}
	close(heap.Pop(&s.waiting).(*waitingOpen).slot)
}

// openQueue implements heap.Interface.
type openQueue []*waitingOpen

func (q openQueue) Len() int           { return len(q) }
func (q openQueue) Less(i, j int) bool { return q[i].group < q[j].group }

func (q openQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].place, q[j].place = i, j
}

// Push implements heap.Interface.
func (q *openQueue) Push(x any) {
	w := x.(*waitingOpen)
	w.place = len(*q)
	*q = append(*q, w)
}

// Pop implements heap.Interface.
func (q *openQueue) Pop() any {
	old := *q
	w := old[len(old)-1]
	old[len(old)-1] = nil
	*q = old[:len(old)-1]
	w.place = -1
	return w
}
