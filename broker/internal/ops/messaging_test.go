package ops_test

import (
	"context"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/metrics"
)

func (stub) Publish(context.Context, mq.Publish) (int, error) { return 1, nil }

func publisher(t testing.TB, b api.Broker) func() {
	ctx, p := t.Context(), mq.Publish{VHost: "/", Message: &mq.Message{RoutingKey: "orders", Body: make([]byte, 1024)}}
	return func() {
		if _, err := ops.Invoke(ctx, b, mq.OpPublish, mq.Publishing.Publish, p); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPublishIsChargedAndAllocatesNothing(t *testing.T) {
	log, _ := openAudit(t)
	defer log.Close()
	b := ops.Chain(api.Open(stub{}), metrics.New("test").Interceptor("test"), log.Interceptor(),
		limits(1000, api.ProduceRate), allow("orders"))(ada)
	if n := testing.AllocsPerRun(1000, publisher(t, b)); n != 0 || b.Throttled(api.UsesProduce) == 0 {
		t.Errorf("%v allocations, throttled for %v", n, b.Throttled(api.UsesProduce))
	}
}

func BenchmarkPublish(b *testing.B) {
	chain := ops.Chain(api.Open(stub{}), metrics.New("test").Interceptor("test"), limits(0), allow("orders"))
	publish := publisher(b, chain(ada))
	for b.Loop() {
		publish()
	}
}

// delivering gives each consumer one large message.
type delivering struct {
	stub
	mq.Consuming
}

func (delivering) Consume(_ context.Context, c mq.Consume) (mq.Consumer, error) {
	c.Receiver.Deliver(nil, []mq.Delivery{{Size: 1 << 20}})
	return nil, nil
}

type counting struct{ n int }

func (c *counting) Deliver(_ mq.Consumer, d []mq.Delivery) { c.n += len(d) }
func (*counting) Cancelled(string)                         {}

func TestDeliveriesAreCharged(t *testing.T) {
	b, got := ops.Chain(api.Open(delivering{}), limits(1000, api.FetchRate), allow("orders"))(ada), new(counting)
	_, err := ops.Invoke(t.Context(), b, mq.OpConsume, mq.Consuming.Consume,
		mq.Consume{Queue: mq.Name{VHost: "/", Name: "orders"}, Receiver: got})
	if err != nil || got.n != 1 || b.Throttled(api.UsesFetch) == 0 {
		t.Errorf("%d deliveries, throttled for %v, %v", got.n, b.Throttled(api.UsesFetch), err)
	}
}
