package queues

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// TestPrioritiesGiveWay: two alterations at the same time can give a topic priorities and a setting that excludes them.
// Messages that go by priority would be given out of order, twice, or early.
func TestPrioritiesGiveWay(t *testing.T) {
	q := &Queues{route: &route.Router{}}
	for key, value := range map[string]string{"queue.order": "key", "queue.dedup.ms": "1000", "queue.delay.ms": "1000",
		"queue.lock.ms": "1000"} {
		set := map[string]string{"queue": "true", metadata.DeadLetterTopic: "dead", "queue.priorities": "true"}
		set[key] = value
		s := &metadata.State{Level: feature.QueueFacts, Topics: map[string]*metadata.Topic{"jobs": {Settings: set}}}
		for _, group := range []string{"", "billing"} {
			if got := q.parseSettings(s, "jobs", group).Priorities; got != (key == "queue.lock.ms") {
				t.Errorf("with %s, subscription %q: priorities are %v", key, group, got)
			}
		}
	}
}

func TestSubscriptionsDoNotInheritAMQPPriorities(t *testing.T) {
	q := &Queues{route: &route.Router{}}
	for order, want := range map[string]bool{"none": true, "key": false} {
		set := map[string]string{"queue": "true", metadata.DeadLetterTopic: "dead", topicrules.AMQPPriorities: "true",
			"queue.order": order}
		s := &metadata.State{Level: feature.QueuePolicies, Topics: map[string]*metadata.Topic{"jobs": {Settings: set}}}
		own, other := q.parseSettings(s, "jobs", "").Priorities, q.parseSettings(s, "jobs", "billing").Priorities
		if err := metadata.CheckTogether(set, 3); err != nil || own != want || other {
			t.Errorf("with queue.order=%s, the queue has priorities: %t, its subscription: %t; %v", order, own, other, err)
		}
	}
}
