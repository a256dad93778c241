package translate_test

import (
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/client"
)

func TestTenantCannotUseUpDefinitions(t *testing.T) {
	users := start(t)
	greedy, large := users[1], amqp.Table{"note": strings.Repeat("x", 60<<10)}
	for _, name := range []func(int) string{
		func(i int) string { return fmt.Sprint("queue-", i) },
		func(int) string { return "" }, // server-named queues have a separate limit
	} {
		var last string
		for i, ch := 0, greedy.channel(); ; i++ {
			q, err := ch.QueueDeclare(name(i), false, false, false, false, large)
			if err != nil {
				greedy.has(err.Error(), "the tenant has reached a limit")
				break
			}
			last = q.Name
		}
		for _, other := range []*user{users[0], users[2]} {
			other.ok(other.channel().QueueDeclare(name(0), false, false, false, false, large))
		}
		ch := greedy.channel()
		greedy.ok(ch.QueueDelete(last, false, false, false))
		greedy.ok(ch.QueueDeclare(name(-1), false, false, false, false, large))
	}
}

func TestPrefixOfUnknownTenantCountsInSubscriptionName(t *testing.T) {
	longest := strings.Repeat("s", 249)
	for _, u := range start(t)[:2] {
		u.ok(u.admin.CreateTopic(t.Context(), client.TopicSpec{Name: "jobs", Partitions: 1}))
		_, err := u.native.Subscription("jobs", longest).Count(t.Context())
		u.has(fmt.Sprint(err), "has no subscription")
		_, err = u.broker.CountMessages(t.Context(),
			api.QueueRef{Queue: u.key.Qualify("jobs"), Subscription: tenancy.NewKey("unknown").Qualify(longest)})
		u.has(fmt.Sprint(err), "at most 249 bytes")
	}
}
