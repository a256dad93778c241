package queueadmin

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestTargetsOfDeadLetterExchanges(t *testing.T) {
	named := func(name string) mq.Name { return mq.Name{VHost: mq.DefaultVHost, Name: name} }
	d := &mq.Definitions{Exchanges: []mq.Exchange{
		{Name: named("direct"), Type: "direct", Arguments: mq.Table{"alternate-exchange": "fanout"}},
		{Name: named("topic"), Type: "topic"}, {Name: named("fanout"), Type: "fanout"},
		{Name: named("ring"), Type: "fanout"},
	}}
	for _, name := range []string{"a", "b", "c"} {
		d.Queues = append(d.Queues, mq.Queue{QueueDefinition: mq.QueueDefinition{Name: named(name)}, Topic: name})
	}
	for _, b := range [][3]string{ // exchange, key and destination
		{"direct", "a", "a"}, {"direct", "b", "b"}, {"direct", "b", "volatile"}, {"topic", "a", "a"}, {"topic", "x.#", "b"},
		{"fanout", "unused", "c"}, {"ring", "", "ring"}, {"ring", "", "direct"},
	} {
		d.Bindings = append(d.Bindings, mq.Binding{VHost: mq.DefaultVHost, Source: b[0], Key: b[1], Destination: b[2],
			ToExchange: b[0] == "ring"})
	}
	graph := newExchangeGraph(d)
	for _, c := range []struct {
		exchange string
		key      *string
		want     string
	}{
		{"", new("a"), "a"}, {"", nil, ""}, {"missing", nil, ""},
		{"direct", new("b"), "b"}, {"direct", new("unbound"), "c"}, {"direct", nil, "a b c"},
		{"topic", new("x.y"), "b"}, {"fanout", new("any"), "c"}, {"ring", new("a"), "a"},
	} {
		q := &mq.Queue{QueueDefinition: mq.QueueDefinition{Name: named("source")},
			Settings: mq.QueueSettings{DeadLetterExchange: &c.exchange, DeadLetterKey: c.key}}
		if got := strings.Join(graph.targetsOf(q), " "); got != c.want {
			t.Errorf("the exchange %q leads to %q, want %q", c.exchange, got, c.want)
		}
	}
}
