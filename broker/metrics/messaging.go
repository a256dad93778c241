package metrics

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// messageCounters count what passes through exchanges and their queues, by listener and direction.
type messageCounters struct{ count, bytes *prometheus.CounterVec }

func (s *Set) makeMessages() {
	s.messages = messageCounters{
		s.counterVec("routed_messages_total", "Messages that clients published to exchanges, or got from their queues.",
			"listener", "direction"),
		s.counterVec("routed_bytes_total", "Approximate size of those messages, including their properties.",
			"listener", "direction"),
	}
	s.messages.meter("amqp", "published")(0, 0) // so that a rate can be taken from the start
	s.messages.meter("amqp", "delivered")(0, 0)
}

// meter creates its series on first use.
func (m messageCounters) meter(labels ...string) func(messages, bytes int) {
	series := sync.OnceValues(func() (count, size prometheus.Counter) {
		return m.count.WithLabelValues(labels...), m.bytes.WithLabelValues(labels...)
	})
	return func(messages, bytes int) {
		count, size := series()
		count.Add(float64(messages))
		size.Add(float64(bytes))
	}
}

func (o *observed) Before(c *ops.Call) error {
	if c.Op.Quota == ops.PushedBytes {
		c.Arg.(ops.Observable).Observe(o.delivered)
	}
	if req, ok := c.Arg.(ops.Producing); ok {
		req.SetProducer(ops.Producer{Counter: o, Who: c.Caller()})
	}
	return nil
}

// routed counts the messages of a call whose entry has Routed.
func (o *observed) routed(c *ops.Call) {
	messages, bytes := c.Op.Routed(c)
	switch {
	case messages == 0:
	case c.Op.Quota == ops.ProduceBytes:
		o.published(messages, bytes)
	default:
		o.delivered(messages, bytes)
	}
}
