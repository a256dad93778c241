package dispatch_test

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestTextHeaderDoesNotRouteADeadLetter(t *testing.T) {
	t.Parallel()
	cluster := start(t, 1)
	c := connect(t, cluster, 1)
	q, dead := c.durable("q", mq.Table{"x-dead-letter-exchange": "amq.direct"}), c.durable("dead", nil)
	_, err := c.b.AlterBinding(t.Context(), mq.AlterBinding{
		Binding: mq.Binding{VHost: q.VHost, Source: "amq.direct", Destination: dead.Name, Key: q.Name},
	})
	must(t, err)
	sent, err := cluster.Broker(1).SendMessages(t.Context(), q.Name, []api.Message{
		{Value: []byte("v"), Headers: []record.HeaderField{{Key: "flotilla-routing-key", Value: []byte("elsewhere")}}},
	})
	must(t, err)
	must(t, sent[0].Err)
	r := c.consume(q, mq.ConsumerInfo{})
	d := r.take(1)[0]
	r.Settle(mq.Reject, d.Token)
	letter := c.consume(dead, mq.ConsumerInfo{}).take(1)[0]
	if d.Message.RoutingKey != "elsewhere" || letter.Message.RoutingKey != q.Name {
		t.Fatalf("routing key %q, and %q in the dead letter", d.Message.RoutingKey, letter.Message.RoutingKey)
	}
}
