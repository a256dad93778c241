package pubsub

import (
	"context"
	"testing"
	"testing/synctest"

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
		return len(s.admit(t.Context(), got, false))
	}
	if n := admit("slow", pushesMax); n == 0 || n > 50 || n+broker.returned != pushesMax {
		t.Errorf("%d messages are pushed, and %d are returned", n, broker.returned)
	}
	if admit("another", pushesMax) == 0 || admit(tenancy.NewKey("other").Qualify("s"), 1) == 0 {
		t.Error("other subscriptions have no room")
	}
}

func TestSlowEndpointDoesNotStarveLargeMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPusher(&countsReturned{}, hclog.NewNullLogger())
		p.memory = server.NewBudget(16 << 20)
		tenants := map[string]tenancy.Key{}
		for _, name := range []string{"slow", "first", "second", "small"} {
			tenants[name] = tenancy.NewKey(name)
		}
		admit := func(tenant string, messages, bytes int, idle bool) []admittedPush {
			s := &pushed{pusher: p}
			s.Subscription = tenants[tenant].Qualify("s")
			got := make([]api.Delivery, messages)
			for i := range got {
				got[i].Value = make([]byte, bytes)
			}
			return s.admit(t.Context(), got, idle)
		}
		admit("slow", pushesMax, 100<<10, true)
		if len(admit("slow", 1, 100<<10, false)) > 0 {
			t.Fatal("a subscription with pushes under way has exceeded its share")
		}
		first := admit("first", 2, 1<<20, true)
		if len(first) != 1 {
			t.Fatalf("%d large messages of another tenant are pushed, want 1", len(first))
		}
		if len(admit("second", 1, 1<<20, true)) > 0 {
			t.Fatal("two messages are beyond the pool")
		}
		second := make(chan []admittedPush, 1)
		go func() { second <- admit("second", 1, 1<<20, true) }()
		synctest.Wait()
		if len(admit("small", 1, 100, false)) != 1 {
			t.Error("a large message that waits holds up a small one")
		}
		first[0].release()
		if len(admit("first", 1, 1<<20, true)) > 0 || len(<-second) != 1 {
			t.Error("the subscription that waited has not got the next turn")
		}
	})
}
