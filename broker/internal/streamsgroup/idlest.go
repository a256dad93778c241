package streamsgroup

import (
	"cmp"
	"container/heap"
)

// idlest finds the worker with the fewest tasks in logarithmic time. It leaves out whole processes, so the cost does
// not grow with the number of workers in a process that has a task already.
type idlest struct {
	threads []byLoad // the workers of each process
	best    byLoad   // the first worker of each process that is not taken
}

func newIdlest(workers []*worker, processes int) *idlest {
	q := &idlest{threads: make([]byLoad, processes)}
	for _, w := range workers {
		heap.Push(&q.threads[w.process], w)
	}
	for _, threads := range q.threads {
		heap.Push(&q.best, threads[0])
	}
	return q
}

// takeProcess returns the worker with the fewest tasks, and leaves out its process until putBack. Only workers that it
// has returned may get tasks.
func (q *idlest) takeProcess() *worker { return heap.Pop(&q.best).(*worker) }

func (q *idlest) putBack(process int) {
	heap.Fix(&q.threads[process], 0)
	heap.Push(&q.best, q.threads[process][0])
}

// byLoad implements heap.Interface.
type byLoad []*worker

func (h *byLoad) Len() int      { return len(*h) }
func (h *byLoad) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *byLoad) Push(w any)    { *h = append(*h, w.(*worker)) }

func (h *byLoad) Less(i, j int) bool {
	v, w := (*h)[i], (*h)[j]
	return cmp.Or(cmp.Compare(v.load(), w.load()), cmp.Compare(v.rank, w.rank)) < 0
}

func (h *byLoad) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
