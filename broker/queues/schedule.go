package queues

import (
	"container/heap"
	"time"
)

// schedule orders subscriptions by the time of their next check.
type schedule struct {
	by    map[string]*check
	queue checks
}

type check struct {
	name  string
	at    time.Time
	index int
}

func (s *schedule) set(name string, at time.Time) {
	if s.remove(name); s.by == nil {
		s.by = map[string]*check{}
	}
	s.by[name] = &check{name: name, at: at}
	heap.Push(&s.queue, s.by[name])
}

func (s *schedule) remove(name string) {
	if c := s.by[name]; c != nil {
		heap.Remove(&s.queue, c.index)
		delete(s.by, name)
	}
}

// first returns the earliest check, or nil.
func (s *schedule) first() *check {
	if len(s.queue) == 0 {
		return nil
	}
	return s.queue[0]
}

// checks implements heap.Interface.
type checks []*check

func (h checks) Len() int           { return len(h) }
func (h checks) Less(i, j int) bool { return h[i].at.Before(h[j].at) }

func (h checks) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *checks) Push(x any) {
	x.(*check).index = len(*h)
	*h = append(*h, x.(*check))
}

func (h *checks) Pop() any {
	last := len(*h) - 1
	c := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return c
}
