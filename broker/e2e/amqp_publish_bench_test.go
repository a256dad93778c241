package e2e

import (
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// BenchmarkAMQPConfirms publishes 1 KiB messages with 1,000 unconfirmed. It is for profiling: all brokers and the
// client share one process.
func BenchmarkAMQPConfirms(b *testing.B) {
	c := brokertest.Start(b, brokertest.Options{AMQP: true})
	p := dialConfirming(b, c, 1)
	var names []string
	for _, queues := range []int{1, 100} {
		for len(names) < queues {
			q, err := p.QueueDeclare(fmt.Sprint("q", len(names)), true, false, false, false, nil)
			p.ok(err)
			names = append(names, q.Name)
		}
		b.Run(fmt.Sprint("queues=", queues), func(b *testing.B) {
			m, window := amqp.Publishing{Body: make([]byte, 1024)}, make([]*amqp.DeferredConfirmation, 1000)
			for n := 0; b.Loop(); n++ {
				oldest := window[n%len(window)]
				if oldest != nil && !oldest.Wait() {
					b.Fatal("a message was nacked")
				}
				var err error
				if window[n%len(window)], err = p.PublishWithDeferredConfirm("", names[n%queues], false, false, m); err != nil {
					b.Fatal(err)
				}
			}
			last, err := c.Broker(1).FetchAnywhere(b.Context(),
				api.FetchAnywhereRequest{TopicPartition: api.TopicPartition{Topic: names[queues-1]}, MaxBytes: 8 << 20})
			if err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(float64(last.Next)/float64(max(len(last.Batches), 1)), "messages/batch")
		})
	}
}
