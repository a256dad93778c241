package pubsub

import (
	"context"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

type countsReturned struct {
	api.Broker
	returned int
}

func (b *countsReturned) SettleMessages(_ context.Context, _ api.QueueRef, list []api.Settlement) ([]error, error) {
	for _, s := range list {
		if s.Verb == api.SettleReturn {
			b.returned++
		}
	}
	return make([]error, len(list)), nil
}

func TestSlowEndpointLeavesMemoryForOtherPushes(t *testing.T) {
	broker := &countsReturned{}
	p := newPusher(broker, hclog.NewNullLogger())
	p.memory = server.NewBudget(16 << 20)
	admit := func(subscription string, messages int) int {
		s := &pushed{pusher: p}
		s.Subscription = subscription
		got := make([]api.Delivery, messages)
		for i := range got {
			got[i].Value = make([]byte, 100<<10)
		}
		return len(s.admit(t.Context(), s.share(), got))
	}
	if n := admit("slow", pushesMax); n == 0 || n > 50 || n+broker.returned != pushesMax {
		t.Errorf("%d messages are pushed, and %d are returned", n, broker.returned)
	}
	if admit("another", pushesMax) == 0 || admit(tenancy.NewKey("other").Qualify("s"), 1) == 0 {
		t.Error("other subscriptions have no room")
	}
}
