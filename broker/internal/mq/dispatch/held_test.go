package dispatch_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// hoarder reads all messages and settles none.
type hoarder struct{ held atomic.Int64 }

func (*hoarder) Cancelled(string) {}

func (h *hoarder) Deliver(from mq.Consumer, deliveries []mq.Delivery) {
	for _, d := range deliveries {
		from.Written(d.Size)
	}
	h.held.Add(int64(len(deliveries)))
}

func TestMemoryBoundsAConsumerWithoutAPrefetchLimit(t *testing.T) {
	const messages = 110_000
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Memory.LimitBytes = 420 << 20
		cfg.Seams.Messaging = func(b *broker.Broker, ops mq.Operations) { operations.Store(b, ops) }
	}})
	const want = 420 << 20 / 4096
	a, q, greedy := connect(t, c, 1), named("q"), new(hoarder)
	a.declare(mq.QueueDefinition{Name: q, Durable: true})
	a.publish(q, 1, messages)
	_, err := a.b.Consume(t.Context(),
		mq.Consume{Queue: q, ConsumerInfo: mq.ConsumerInfo{Owner: a.Owner()}, Receiver: greedy})
	must(t, err)
	c.Eventually("the consumer holds its share", func() error {
		if held := greedy.held.Load(); held != want {
			return fmt.Errorf("it holds %d messages, want %d", held, want)
		}
		return nil
	})
	a.consume(q, mq.ConsumerInfo{Prefetch: 1}).expect(1, want+1)
}
