package topology

import (
	"errors"
	"strings"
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
		if got := combine(q, nil).TwoPriorities; got == older {
			t.Errorf("origin %d: it has two priorities: %t", origin, got)
		}
	}
}

func TestOlderQueuesWithForeignArguments(t *testing.T) {
	for _, arguments := range []mq.Table{
		{mq.TypeArgument: classic, "x-dead-letter-strategy": "at-least-once", "x-max-length": 1},
		{mq.TypeArgument: quorum, "x-queue-mode": "lazy", "x-max-length": 1},
	} {
		d := mq.QueueDefinition{Name: named("q"), Durable: true, Arguments: arguments}
		if checkType(d) == nil {
			t.Errorf("%v: a new queue is accepted", arguments)
		}
		if err := errors.Join(checkDeclaration(d), sameQueue(d, &mq.Queue{QueueDefinition: d}, nil)); err != nil {
			t.Errorf("%v: a repeated declaration gets %v", arguments, err)
		}
		if err := CheckQueue(d); err != nil {
			t.Errorf("%v: an import gets %v", arguments, err)
		}
		if got := withoutForeignArguments(d).Arguments; len(got) != 2 || got["x-max-length"] != 1 {
			t.Errorf("%v is imported as %v", arguments, got)
		}
	}
}

func TestPlacementIsIgnored(t *testing.T) {
	q := &mq.Queue{Origin: mq.OriginCreated, QueueDefinition: mq.QueueDefinition{Name: named("q"), Durable: true,
		Arguments: mq.Table{mq.TypeArgument: quorum, "x-queue-leader-locator": "min-masters"}}}
	p := &policy{Policy: mq.Policy{Name: named("p"), ApplyTo: "all",
		Definition: mq.Table{"ha-mode": "all", "queue-leader-locator": "min-masters", "dead-letter-exchange": "x"}}}
	if err := errors.Join(CheckQueue(q.QueueDefinition), CheckPolicy(p.Policy)); err != nil {
		t.Error(err)
	}
	if !p.appliesTo(queueTarget(q)) {
		t.Error("a policy with ha-mode passes a quorum queue over")
	}
}

func TestSubscriptionNeedsChosenName(t *testing.T) {
	d := mq.QueueDefinition{Name: named(generateName(mq.GeneratedPrefix, newID(), mq.Owner{})), Durable: true,
		Arguments: mq.Table{mq.SourceArgument: "orders"}}
	if err := checkArguments(d); mq.RefusalOf(err) != mq.PreconditionFailed {
		t.Errorf("a generated name gets %v", err)
	}
}

func TestNobodyIsToldToDeleteASharedTopic(t *testing.T) {
	err := deadLettersWaiting(&mq.Queue{Topic: "orders", Subscription: "billing"}, 1)
	if strings.Contains(err.Error(), "topic delete") {
		t.Error(err)
	}
}

// Released brokers reject messages for such a queue, whatever its origin. An upgrade must not make it drop any.
func TestRejectingQuorumQueueKeepsConfirmedMessages(t *testing.T) {
	for _, origin := range []mq.Origin{mq.OriginUnknown, mq.OriginCreated, mq.OriginAdopted} {
		q := &mq.Queue{Origin: origin}
		q.Durable = true
		q.Arguments = mq.Table{mq.TypeArgument: quorum, "x-overflow": "reject-publish-dlx",
			"x-dead-letter-exchange": "dlx", "x-dead-letter-strategy": "at-least-once"}
		if s := combine(q, nil); s.Overflow != mq.RejectPublishDeadLetter || !s.KeepDeadLetters {
			t.Errorf("origin %d: the settings are %+v", origin, s)
		}
	}
}
