package volatile

import (
	"cmp"
	"container/heap"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// entry is a message that is delayed, ready, locked or waiting to be dead-lettered.
type entry struct {
	message  *mq.Message
	label    any // from an mq.Picker
	offset   int64
	deadline time.Time // when a delayed message is due, or another one expires; zero for never
	size     int
	count    int    // deliveries
	index    [3]int // in the heap of each order
	turn     uint16
	priority uint8
	delayed  bool
}

func (e *entry) cost() int64 { return int64(e.size) + overhead }

// The orders of entries.
const (
	byPosition = iota
	byDeadline
	asCandidate // as byPosition, during a Select
)

// entries is a heap.
type entries struct {
	order int
	list  []*entry
}

func (h *entries) add(e *entry)    { heap.Push(h, e) }
func (h *entries) remove(e *entry) { heap.Remove(h, e.index[h.order]) }
func (h *entries) first() *entry   { return h.list[0] }

func (h *entries) Len() int { return len(h.list) }

func (h *entries) Less(i, j int) bool {
	a, b := h.list[i], h.list[j]
	rank := cmp.Compare(b.priority, a.priority)
	if h.order == byDeadline {
		rank = a.deadline.Compare(b.deadline)
	}
	return rank < 0 || rank == 0 && a.offset < b.offset
}

func (h *entries) Swap(i, j int) {
	h.list[i], h.list[j] = h.list[j], h.list[i]
	h.list[i].index[h.order], h.list[j].index[h.order] = i, j
}

func (h *entries) Push(v any) {
	e := v.(*entry)
	e.index[h.order] = len(h.list)
	h.list = append(h.list, e)
}

func (h *entries) Pop() any {
	last := len(h.list) - 1
	e := h.list[last]
	h.list[last] = nil
	if h.list = h.list[:last]; last == 0 && cap(h.list) > 64 {
		h.list = nil
	}
	return e
}
