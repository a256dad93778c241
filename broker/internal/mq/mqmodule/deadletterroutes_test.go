package mqmodule

import (
	"maps"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestTargetsOfDeadLetters(t *testing.T) {
	// Each queue is bound to the exchange of its own name, and names the exchange of its dead letters. Only the queue
	// "ttl" has a TTL.
	type queues = map[string]string
	type targets = map[string]bool
	for name, c := range map[string]struct {
		queues queues
		want   targets
	}{
		"a dead-letter queue":              {queues{"work": "dead", "dead": ""}, targets{"dead": true}},
		"a policy for all queues":          {queues{"work": "dead", "dead": "dead"}, targets{"dead": true}},
		"a policy with a TTL for all":      {queues{"work": "ttl", "ttl": "ttl"}, targets{"ttl": true}},
		"a TTL that leads back":            {queues{"work": "ttl", "ttl": "work"}, targets{"work": false}},
		"a TTL that leads to a last queue": {queues{"work": "ttl", "ttl": "b", "b": ""}, targets{"ttl": false, "b": true}},
		"a way back without a TTL":         {queues{"work": "dead", "dead": "work"}, targets{"dead": false, "work": false}},
		"a retry loop beside a dead-letter queue": {
			queues{"work": "ttl", "ttl": "work", "other": "dead", "dead": ""}, targets{"work": false, "dead": true}},
	} {
		var d mq.Definitions
		for queue, exchange := range c.queues {
			var q mq.Queue
			q.Name = mq.Name{VHost: "/", Name: queue}
			q.Settings.MessageTTL = mq.Unlimited
			if queue == "ttl" {
				q.Settings.MessageTTL = time.Minute
			}
			if exchange != "" {
				q.Settings.DeadLetterExchange = &exchange
			}
			d.Queues = append(d.Queues, q)
			d.Bindings = append(d.Bindings, mq.Binding{VHost: "/", Source: queue, Destination: queue})
		}
		if got := deadLetterTopics(&d); !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
