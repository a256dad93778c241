package dispatch_test

import (
	"errors"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// The authorizer leaves its second check in the request. An operation that forgets to apply it would fail silently.
func TestEveryCallOnAQueueChecksItsSource(t *testing.T) {
	t.Parallel()
	c, ctx := connect(t, start(t, 1), 1), t.Context()
	refusal := errors.New("refused by the check")
	checks := mq.Checks{Source: func(string) error { return refusal }}
	for _, d := range []mq.QueueDefinition{
		{Name: named("volatile")},
		{Name: named("durable"), Durable: true},
		{Name: named("stream"), Durable: true, Arguments: mq.Table{"x-queue-type": mq.StreamType}},
	} {
		expect := func(what string) func(any, error) {
			return func(_ any, err error) {
				if err == nil || err.Error() != refusal.Error() {
					t.Errorf("%s, %s: got %v", d.Name.Name, what, err)
				}
			}
		}
		expect("create")(c.b.DeclareQueue(ctx, mq.DeclareQueue{QueueDefinition: d, Checks: checks}))
		c.declare(d)
		expect("declare")(c.b.DeclareQueue(ctx, mq.DeclareQueue{QueueDefinition: d, Checks: checks}))
		expect("inspect")(c.b.DeclareQueue(ctx, mq.DeclareQueue{QueueDefinition: d, Passive: true, Checks: checks}))
		binding := mq.Binding{VHost: mq.DefaultVHost, Source: "amq.direct", Destination: d.Name.Name}
		expect("bind")(c.b.AlterBinding(ctx, mq.AlterBinding{Binding: binding, Checks: checks}))
		for _, options := range []*mq.StreamOptions{nil, {}, {Required: true}} {
			expect("consume")(c.b.Consume(ctx, mq.Consume{Queue: d.Name, Stream: options, Checks: checks}))
		}
		expect("get")(c.b.GetMessage(ctx, mq.GetMessage{Queue: d.Name, Checks: checks}))
		expect("browse")(c.b.BrowseQueue(ctx, mq.Browse{Queue: d.Name, Checks: checks}))
		expect("purge")(c.b.PurgeReady(ctx, mq.PurgeReady{Queue: d.Name, Checks: checks}))
		expect("delete")(c.b.DeleteQueue(ctx, mq.DeleteQueue{Name: d.Name, Checks: checks}))
	}
}
