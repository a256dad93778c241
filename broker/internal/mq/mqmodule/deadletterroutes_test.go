package mqmodule

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestRetryLoopsAreNoDeadLetterQueues(t *testing.T) {
	// Each queue is bound to the exchange of its own name, and names the exchange of its dead letters. Only the queue
	// "wait" has a TTL.
	for name, c := range map[string]struct {
		queues map[string]string
		want   []string
	}{
		"a dead-letter queue":           {map[string]string{"work": "dead", "dead": ""}, []string{"dead"}},
		"a policy for all queues":       {map[string]string{"work": "dead", "dead": "dead"}, []string{"dead"}},
		"a retry loop":                  {map[string]string{"work": "wait", "wait": "work"}, nil},
		"a chain that leads to its end": {map[string]string{"work": "a", "a": "b", "b": ""}, []string{"a", "b"}},
		"a way back without a TTL": {
			map[string]string{"work": "dead", "dead": "work"}, []string{"dead", "work"}},
		"a retry loop beside a dead-letter queue": {
			map[string]string{"work": "wait", "wait": "work", "other": "dead", "dead": ""}, []string{"dead"}},
	} {
		var d mq.Definitions
		for queue, exchange := range c.queues {
			var q mq.Queue
			q.Name = mq.Name{VHost: "/", Name: queue}
			q.Settings.MessageTTL = mq.Unlimited
			if queue == "wait" {
				q.Settings.MessageTTL = time.Minute
			}
			if exchange != "" {
				q.Settings.DeadLetterExchange = &exchange
			}
			d.Queues = append(d.Queues, q)
			d.Bindings = append(d.Bindings, mq.Binding{VHost: "/", Source: queue, Destination: queue})
		}
		topics, _ := deadLetterTopics(&d)
		got := slices.Sorted(maps.Keys(topics))
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
