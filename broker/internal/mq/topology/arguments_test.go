package topology

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestOlderQueuesKeepTheirRules(t *testing.T) {
	declared := mq.QueueDefinition{Name: named("q"), Durable: true, Arguments: mq.Table{"x-overflow": "reject-publish"}}
	stored := withDefaultType(declared, &vhost{VHost: mq.VHost{DefaultQueueType: quorum}})
	lazy := &policy{Policy: mq.Policy{ApplyTo: "all", Definition: mq.Table{"queue-mode": "lazy"}}}
	for origin, older := range map[mq.Origin]bool{mq.OriginUnknown: true, mq.OriginCreated: false} {
		q := &mq.Queue{QueueDefinition: stored, Origin: origin}
		if err := sameQueue(declared, q, nil); (err == nil) != older {
			t.Errorf("origin %d: a declaration without the type gets %v", origin, err)
		}
		if applies := lazy.appliesTo(queueTarget(q)); applies != older {
			t.Errorf("origin %d: a policy for classic queues applies: %t", origin, applies)
		}
		if got := combine(q, mq.Table{"overflow": "drop-head"}).Overflow; (got == mq.RejectPublish) != older {
			t.Errorf("origin %d: the overflow is %d", origin, got)
		}
	}
}
