package kafka

import (
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
)

// crew does the parts of one request, at most workers of them at the same time. Each part puts its own result or error
// into the response.
type crew struct{ g panics.Group }

func newCrew() *crew {
	c := &crew{}
	c.g.SetLimit(workers)
	return c
}

// do runs f on a goroutine. It waits first while all workers are busy.
func (c *crew) do(f func()) { c.g.Go(func() error { f(); return nil }) }

func (c *crew) wait() { _ = c.g.Wait() }

// each calls f with 0 to n-1 in a crew, and returns when all calls have.
func each(n int, f func(i int)) {
	c := newCrew()
	for i := range n {
		c.do(func() { f(i) })
	}
	c.wait()
}
