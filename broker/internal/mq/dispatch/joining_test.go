package dispatch_test

import (
	"context"
	"sync"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/dispatch"
)

// delay holds back one Select, as a busy machine may.
type delay struct {
	begun  chan context.Context
	resume chan struct{}
}

// slowStore applies the delays that wait in its channel. A delayed Select makes one pass even if it was cancelled.
type slowStore struct {
	mq.Store
	delays chan delay
}

func (s slowStore) Select(ctx context.Context, p mq.Picker, limit, bytes int, wait bool) ([]mq.Delivery, error) {
	select {
	case d := <-s.delays:
		d.begun <- ctx
		<-d.resume
		return s.Store.Select(context.WithoutCancel(ctx), p, limit, bytes, false)
	default:
		return s.Store.Select(ctx, p, limit, bytes, wait)
	}
}

func TestANewConsumerCompetesForAllLaterMessages(t *testing.T) {
	t.Parallel()
	cluster, delays := start(t, 1), make(chan delay, 1)
	setUp := connect(t, cluster, 1)
	setUp.declare(mq.QueueDefinition{Name: named("volatile"), Exclusive: true})
	dispatch.WrapStores(setUp.consume(named("volatile"), mq.ConsumerInfo{}).Consumer, func(s mq.Store) mq.Store {
		return slowStore{s, delays}
	})
	for name, test := range map[string]struct {
		info mq.ConsumerInfo
		// The earlier consumer also gets the message 0, which is sent before the new one joins.
		earlier, later []int
	}{
		"higher priority": {info: mq.ConsumerInfo{Priority: 1}, later: []int{1, 2}},
		"same priority":   {earlier: []int{2}, later: []int{1}},
		"link credit":     {info: mq.ConsumerInfo{Priority: 1, Pull: true}, later: []int{1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			c, q := connect(t, cluster, 1), named(name)
			defer c.Close()
			c.declare(mq.QueueDefinition{Name: q, Durable: true})
			earlier := c.consume(q, mq.ConsumerInfo{Pull: true, Selector: "n >= 0"})
			earlier.Allow(9)
			earlier.drain(0) // ends the first Take, which does not wait
			d := delay{begun: make(chan context.Context, 1), resume: make(chan struct{})}
			resume := sync.OnceFunc(func() { close(d.resume) })
			defer resume()
			delays <- d
			earlier.Allow(9)
			take := next(t, d.begun)
			c.send(q, grouped(0, "w"))

			later := c.consume(q, test.info)
			if test.info.Pull {
				later.Allow(9)
				next(t, take.Done()) // the home has the credit
			}
			c.send(q, grouped(1, "x"), grouped(2, "y"))
			resume()
			earlier.expect(1, 0)
			later.expect(1, test.later...)
			earlier.drain(1, test.earlier...)
		})
	}
}
