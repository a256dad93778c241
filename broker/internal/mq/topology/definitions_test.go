package topology

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
)

func TestRefusals(t *testing.T) {
	q := func(key string, value any) mq.QueueDefinition {
		return mq.QueueDefinition{Name: named("q"), Arguments: mq.Table{key: value}}
	}
	same := func(received, current mq.QueueDefinition) error {
		return sameQueue(received, &mq.Queue{QueueDefinition: current}, nil)
	}
	for want, err := range map[string]error{
		"invalid arg 'x-message-ttl'":    CheckQueue(q("x-message-ttl", "1")),
		"invalid arg 'x-expires'":        CheckQueue(q("x-expires", int8(0))),
		"invalid arg 'x-queue-type'":     CheckQueue(q("x-queue-type", "log")),
		"invalid property 'non-durable'": CheckQueue(q("x-queue-type", "quorum")),
		"needs x-dead-letter-exchange":   CheckQueue(q("x-dead-letter-routing-key", "k")),
		"exceed 65536 bytes":             CheckQueue(q("x", make([]byte, 1<<16))),
		"reserved prefix":                CheckQueue(mq.QueueDefinition{Name: named("amq.q")}),
		"not UTF-8":                      CheckVHost(mq.VHost{Name: "\xff"}),
		"unknown exchange type 'z'":      CheckExchange(mq.Exchange{Name: named("x"), Type: "z"}),
		"invalid arg 'x-delayed-type'":   CheckExchange(mq.Exchange{Name: named("x"), Type: delayed}),
		"default exchange":               CheckBinding(mq.Binding{Destination: "q"}),
		"positive integer":               checkBindingTo(mq.Exchange{Type: consistentHash}, mq.Binding{Key: "-1"}),
		"'shards'":                       CheckPolicy(mq.Policy{Name: named("p"), Definition: mq.Table{"shards": true}}),
		"invalid arg 'pattern'":          CheckPolicy(mq.Policy{Name: named("p"), Pattern: "^(?!a)b|a"}),
		"instructions":                   CheckPolicy(mq.Policy{Name: named("p"), Pattern: "(abcdef){999}"}),
		"'5' but current is none":        same(q("x-max-length", int8(5)), q("other", true)),
	} {
		if mq.RefusalOf(err) == 0 || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a refusal with %q", err, want)
		}
	}
	for _, err := range []error{
		same(q("x-max-length", int8(5)), q("x-max-length", int64(5))),
		same(q("x-queue-type", "classic"), q("unknown", true)),
	} {
		if err != nil {
			t.Error(err)
		}
	}
}

func TestPolicies(t *testing.T) {
	f := newFixture(t)
	f.queue("q", mq.Table{"x-message-ttl": 9, "x-max-length": 0, "x-dead-letter-exchange": "", "x-queue-type": quorum})
	f.queue("tmp.q", nil)
	high := policyEntry(mq.Policy{Name: named("high"), Pattern: `^(?!(amq|tmp)[.)]).*`, ApplyTo: "queues", Priority: 1,
		Definition: mq.Table{"message-ttl": 5, "max-length": 3, "dead-letter-exchange": "x", "overflow": "reject-publish"}})
	f.set(high)
	f.set(policyEntry(mq.Policy{Name: named("all"), ApplyTo: "all",
		Definition: mq.Table{"expires": 1, "alternate-exchange": "amq.fanout"}}))
	want := noSettings
	want.MessageTTL, want.MaxLength, want.DeadLetterExchange = 5*time.Millisecond, 0, new("")
	want.Overflow, want.DeliveryLimit = mq.RejectPublish, 20
	before := f.queues[named("q")]
	if got := f.queues[named("tmp.q")].Policy; got != "all" {
		t.Errorf("the excluded queue has policy %q", got)
	}
	f.applyNow([]registry.Change{{Entry: high, Removed: true}})
	if !reflect.DeepEqual(before.Settings, want) {
		t.Errorf("settings %+v, want %+v", before.Settings, want)
	}
	if s := f.queues[named("q")].Settings; s.MessageTTL != 9*time.Millisecond || s.Expires != time.Millisecond {
		t.Errorf("with the lower policy: %+v", s)
	}
	f.bind(mq.Binding{Source: "amq.fanout", Destination: "rest"}, false)
	if got := f.routed(message("amq.direct", "k", nil)); len(got) != 1 {
		t.Errorf("the policy's alternate exchange routed to %v", got)
	}
}

func TestStoredValues(t *testing.T) {
	table, stored := mq.Table{"k": true}, "\x08\x00\x00\x00\x04\x01kt\x01"
	v := mq.VHost{Name: "v", Description: "d", DefaultQueueType: "t", Tags: []string{"g"}}
	p := mq.Policy{Name: named("p"), Pattern: "^", ApplyTo: "all", Priority: 2, Definition: table}
	x := mq.Exchange{Name: named("x"), Type: "t", Durable: true, AutoDelete: true, Arguments: table}
	q := mq.QueueDefinition{Name: named("q"), Durable: true, AutoDelete: true, Arguments: table}
	ve, pe, xe, qe := vhostEntry(v), policyEntry(p), exchangeEntry(x), queueEntry(q, mq.QueueID{}, mq.Owner{}, declared)
	for _, c := range [][2]any{
		{ve.Value, "\x01d\x01t\x01\x01g"}, {readVHost(ve, contents(ve)), v},
		{pe.Value, "\x01^\x03all\x04" + stored}, {readPolicy(pe, contents(pe)), p},
		{xe.Value, "\x01t\x01\x00" + stored}, {readExchange(xe, contents(xe)), x},
		{qe.Value, stored}, {readQueue(qe, contents(qe)).QueueDefinition, q},
		{bindingKey(mq.Binding{Arguments: table}).Arguments, stored},
	} {
		if !reflect.DeepEqual(c[0], c[1]) {
			t.Errorf("got %#v, want %#v", c[0], c[1])
		}
	}
}

func FuzzNamesAndPatterns(f *testing.F) {
	f.Add(generateName(replyToPrefix, mq.QueueID{1}, mq.Owner{Broker: 1, Epoch: 2}), uint64(3))
	f.Add("amq.gen-AA", uint64(1<<63))
	f.Add(`^(?!a\))(b|c)`, uint64(0))
	f.Fuzz(func(t *testing.T, text string, n uint64) {
		if p, err := compilePattern(text); err == nil {
			p.matches(text)
		}
		if q := parseName(named(text)); q.Queue != nil && (q.Durable || !reserved(text)) {
			t.Errorf("%q is taken for %+v", text, q.Queue)
		}
		holder := mq.Owner{Broker: 7, Epoch: n | 1, Serial: n}
		if q := parseName(named(generateName(mq.GeneratedPrefix, newID(), holder))); q.holder != holder {
			t.Errorf("holder %v, want %v", q.holder, holder)
		}
	})
}

type recordingHomes struct {
	noHomes
	limits []int64
}

func (h *recordingHomes) QueueChanged(q *mq.Queue) { h.limits = append(h.limits, q.Settings.MaxLength) }

func TestCatchingUpAppliesNoOldPolicy(t *testing.T) {
	f, homes := newFixture(t), &recordingHomes{}
	f.cfg.Homes = homes
	p := policyEntry(mq.Policy{Name: named("p"), ApplyTo: "all", Definition: mq.Table{"max-length": 0}})
	q := queueEntry(mq.QueueDefinition{Name: named("q")}, mq.QueueID{}, mq.Owner{}, declared)
	f.applyNow([]registry.Change{{Entry: p}, {Entry: q}, {Entry: p, Removed: true}})
	if !reflect.DeepEqual(homes.limits, []int64{mq.Unlimited}) {
		t.Errorf("the queue had the limits %v", homes.limits)
	}
}

func TestRetentionPolicy(t *testing.T) {
	s := combine(new(mq.Queue), mq.Table{"retention-ms": -1})
	if s.RetentionMs == nil || *s.RetentionMs != -1 || s.RetentionBytes != nil {
		t.Errorf("settings %+v", s)
	}
	for value, valid := range map[any]bool{-1: true, 0: true, -2: false, "1": false} {
		err := CheckPolicy(mq.Policy{Name: named("p"), Definition: mq.Table{"retention-bytes": value}})
		if (err == nil) != valid {
			t.Errorf("retention-bytes %#v: %v", value, err)
		}
	}
}
