package dispatch_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/dispatch"
)

// lateStore makes its first Select read the queue only after the home has cancelled it, as on a busy machine.
type lateStore struct {
	mq.Store
	delayed          atomic.Bool
	begun, published chan struct{}
}

func (s *lateStore) Select(ctx context.Context, p mq.Picker, limit, bytes int, wait bool) ([]mq.Delivery, error) {
	if s.delayed.Swap(true) {
		return s.Store.Select(ctx, p, limit, bytes, wait)
	}
	close(s.begun)
	<-ctx.Done()
	select {
	case <-s.published:
	case <-time.After(300 * time.Millisecond): // the publisher waits for this call
	}
	return s.Store.Select(context.WithoutCancel(ctx), p, limit, bytes, false)
}

func TestANewConsumerCompetesForAllLaterMessages(t *testing.T) {
	t.Parallel()
	c := connect(t, start(t, 1), 1)
	for name, want := range map[string]struct {
		priority       int32
		earlier, later []int
	}{
		"higher priority": {priority: 1, later: []int{1, 2}},
		"same priority":   {earlier: []int{1}, later: []int{2}},
	} {
		q := named(name)
		c.declare(mq.QueueDefinition{Name: q, Durable: true})
		earlier := c.consume(q, mq.ConsumerInfo{Pull: true, Selector: "n > 0"})
		store := &lateStore{begun: make(chan struct{}), published: make(chan struct{})}
		earlier.drain(0)
		dispatch.WrapStore(earlier.Consumer, func(s mq.Store) mq.Store {
			store.Store = s
			return store
		})
		earlier.Allow(9)
		next(t, store.begun)

		later := c.consume(q, mq.ConsumerInfo{Priority: want.priority})
		c.send(q, grouped(1, "x"), grouped(2, "y"))
		close(store.published)
		earlier.drain(1, want.earlier...)
		later.drain(1, want.later...)
	}
}
