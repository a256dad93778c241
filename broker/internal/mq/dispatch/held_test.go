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
	const messages, always = 110_000, 65_535
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Memory.LimitBytes = 640 << 20 // it lends the locks of about 130,000 messages
		cfg.Seams.Messaging = func(b *broker.Broker, ops mq.Operations) { operations.Store(b, ops) }
	}})
	a := connect(t, c, 1)
	hoard := func(q mq.Name) *hoarder {
		h := new(hoarder)
		a.declare(mq.QueueDefinition{Name: q, Durable: true})
		a.publish(q, 1, messages)
		_, err := a.b.Consume(t.Context(),
			mq.Consume{Queue: q, ConsumerInfo: mq.ConsumerInfo{Owner: a.Owner()}, Receiver: h})
		must(t, err)
		return h
	}
	holds := func(h *hoarder, want int64) {
		c.Eventually("the consumer holds its share", func() error {
			if held := h.held.Load(); held != want {
				return fmt.Errorf("it holds %d messages, want %d", held, want)
			}
			return nil
		})
	}
	holds(hoard(named("first")), messages)

	second := hoard(named("second"))
	holds(second, always)
	a.consume(named("second"), mq.ConsumerInfo{Prefetch: 1}).expect(1, always+1)

	_, err := a.b.DeleteQueue(t.Context(), mq.DeleteQueue{Name: named("first")})
	must(t, err)
	holds(second, messages-1)
}
