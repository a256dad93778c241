package topology

import (
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func TestConfinementIsStoredAndCopied(t *testing.T) {
	d := mq.QueueDefinition{Name: named("q"), Durable: true, Confined: true,
		Arguments: mq.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "k"}}
	p := mq.Policy{Name: named("p"), ApplyTo: "all", Definition: mq.Table{"dead-letter-exchange": ""}, Confined: true}
	qe, pe := withOrigin(queueEntry(d, mq.QueueID{}, mq.Owner{}, declared), mq.OriginCreated), policyEntry(p)
	if got := QueueOf(qe); !reflect.DeepEqual(got.QueueDefinition, d) || got.Origin != mq.OriginCreated {
		t.Errorf("got %+v, want %+v", got, d)
	}
	if got := readPolicy(pe, contents(pe)); !reflect.DeepEqual(got, p) {
		t.Errorf("got %+v, want %+v", got, p)
	}
	if forQueue, forPolicy := CheckPortable(qe), CheckPortable(pe); forQueue != nil || forPolicy != nil {
		t.Errorf("a mirror refuses the entries: %v, %v", forQueue, forPolicy)
	}
}

func TestConfinedPoliciesConfineTheRoutesThatTheyChoose(t *testing.T) {
	const exchange, key = "dead-letter-exchange", "dead-letter-routing-key"
	for name, c := range map[string]struct {
		arguments, definition mq.Table
		want                  bool
	}{
		"default exchange":      {nil, mq.Table{exchange: "", key: "k"}, true},
		"named exchange":        {nil, mq.Table{exchange: "x", key: "k"}, false},
		"key for the queue's":   {mq.Table{"x-" + exchange: ""}, mq.Table{key: "k"}, true},
		"overridden exchange":   {mq.Table{"x-" + exchange: "x"}, mq.Table{exchange: ""}, false},
		"overridden altogether": {mq.Table{"x-" + exchange: "", "x-" + key: "own"}, mq.Table{key: "k"}, false},
	} {
		for _, confined := range []bool{false, true} {
			f := newFixture(t)
			f.set(policyEntry(mq.Policy{Name: named("p"), ApplyTo: "all", Definition: c.definition, Confined: confined}))
			f.queue("q", c.arguments)
			if got := f.queues[named("q")].Settings.ConfineDeadLetters; got != (confined && c.want) {
				t.Errorf("%s, with Confined %v: got %v", name, confined, got)
			}
		}
	}
}

func TestRedrivesDoNotTrustConfinedRoutesToTopics(t *testing.T) {
	f := newFixture(t)
	confined := &mq.Queue{Settings: mq.QueueSettings{ConfineDeadLetters: true}}
	queue, topic := &mq.Queue{Topic: "q"}, &mq.Queue{Topic: "t", Stream: true}
	if !f.withholds(confined, topic) {
		t.Error("a confined route leads to a plain topic")
	}
	if f.withholds(confined, queue) || f.withholds(queue, topic) {
		t.Error("a route to a queue, or one that an ACL has allowed, is withheld")
	}
}
