package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

func (s suite) kafka(options ...kgo.Opt) *kgo.Client {
	k, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.cluster.Broker(1).Addr("kafka")))...)
	must(s.T, err)
	s.Cleanup(k.Close)
	return k
}

// take receives a message with QoS 1 or 2, and completes its delivery.
func (d *device) take() packet.Packet {
	d.Helper()
	p := d.want(packet.Publish, 0)
	if p.QoS == 1 {
		d.answer(packet.PubAck, p)
	} else {
		d.answer(packet.PubComp, d.answer(packet.PubRec, p).want(packet.PubRel, 0))
	}
	return p
}

func (d *device) subscribeQoS1(filter string) *device {
	d.Helper()
	if got := d.subscribeTo(packet.Filter{Text: filter, QoS: 1}); got[0] != 1 {
		d.Fatalf("subscribing to %s: got %#x", filter, got)
	}
	return d
}

// wantAll acknowledges messages with QoS 1, which may come in any order. Each is "TOPIC PAYLOAD".
func (d *device) wantAll(want ...string) *device {
	d.Helper()
	var got []string
	for range want {
		p := d.take()
		got = append(got, p.Topic+" "+string(p.Payload))
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		d.Fatalf("got %q, want %q", got, want)
	}
	return d
}

func userProperty(p packet.Packet, name string) string {
	for _, property := range p.Properties {
		if property.ID == packet.UserProperty && property.Name == name {
			return property.Text
		}
	}
	return ""
}

// namedBacklog follows a topic through its growth, its deletion and its creation, while the session is offline.
func namedBacklog(s suite) {
	const name = "$topic/orders"
	s.cluster.CreateTopic("orders", 2, 3)
	s.cluster.Produce("orders", 0, "before")
	s.persistent(2, "orders", false).subscribeQoS1(name).subscribeQoS1("$topic/later").disconnect()
	s.cluster.Produce("orders", 0, "0")
	s.cluster.Produce("orders", 1, "1")
	_, err := s.cluster.Broker(1).CreatePartitions(s.Context(), api.CreatePartitionsRequest{Name: "orders", Total: 3})
	must(s.T, err)
	s.cluster.Produce("orders", 2, "2")
	s.persistent(3, "orders", true).wantAll(name+" 0", name+" 1", name+" 2").disconnect()

	must(s.T, s.cluster.Broker(1).DeleteTopic(s.Context(), api.DeleteTopicRequest{Name: "orders"}))
	for _, topic := range []string{"orders", "later"} {
		s.cluster.CreateTopic(topic, 1, 3)
		s.cluster.Produce(topic, 0, "new")
	}
	s.persistent(1, "orders", true).wantAll(name+" new", "$topic/later new")
}

func namedTransactions(s suite) {
	s.cluster.CreateTopic("ledger", 1, 3)
	d, k := s.clean(2).subscribe("$topic/ledger"), s.kafka(kgo.TransactionalID("ledger"))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		must(s.T, k.BeginTransaction())
		r := &kgo.Record{Topic: "ledger", Key: []byte("ada"), Value: fmt.Append(nil, commit)}
		must(s.T, k.ProduceSync(s.Context(), r).FirstErr())
		must(s.T, k.EndTransaction(s.Context(), commit))
	}
	if got := d.take(); string(got.Payload) != "true" || got.QoS != 2 || userProperty(got, "x-record-key") != "ada" {
		s.Errorf("got %+v", got)
	}
}

// namedBesideFilters reads a topic under both of its names. No other filter and no key stands in for $topic/NAME.
func namedBesideFilters(s suite) {
	s.cluster.CreateTopic("both", 1, 3, mqtt.FiltersSetting, "both/#")
	s.cluster.CreateTopic("plain", 1, 3)
	d := s.clean(1).subscribeQoS1("both/+").subscribeQoS1("$topic/both").subscribeQoS1("+/both")
	other := s.clean(1).subscribeQoS1("$topic/plain")
	forged := &kgo.Record{Topic: mqtt.DefaultTopic, Key: []byte("$topic/both"), Value: []byte("forged")}
	must(s.T, s.kafka().ProduceSync(s.Context(), forged).FirstErr())
	s.clean(2).publish("both/a", "x").publish("after/both", "y").publish("$topic/plain", "z")
	d.wantAll("both/a x", "$topic/both x", "after/both y")
	other.wantAll("$topic/plain z")

	d.send(packet.Packet{Type: packet.Unsubscribe, ID: 2, Filters: []packet.Filter{{Text: "$topic/both"}}})
	d.want(packet.UnsubAck, 0)
	for _, payload := range []string{"1", "2"} {
		s.clean(2).publish("both/a", payload)
		d.wantAll("both/a " + payload)
	}
}

func namedShared(s suite) {
	s.cluster.CreateTopic("jobs", 2, 3)
	s.cluster.Produce("jobs", 0, "before")
	first, second := s.clean(1).subscribeQoS1("$share/g/$topic/jobs"), s.clean(2).subscribeQoS1("$share/g/$topic/jobs")
	s.cluster.Produce("jobs", 0, "a")
	s.cluster.Produce("jobs", 1, "b")
	got := string(first.take().Payload) + string(second.take().Payload)
	if got != "ab" && got != "ba" {
		s.Errorf("the members got %q", got)
	}
}

// namedWrites appends directly, through an outbox, and as a will.
func namedWrites(s suite) {
	s.cluster.CreateTopic("events", 3, 3)
	sub, twice := s.clean(1).subscribeQoS1("$topic/events"), message("$topic/events/a/b", "outbox")
	twice.QoS = 2
	s.clean(2).publish("$topic/events/ada", "keyed").publish("$topic/events", "keyless")
	s.persistent(3, "events", false).send(twice).want(packet.PubRec, 0)
	_ = s.dial(2, packet.V5).connect(packet.Login{Will: new(message("$topic/events/bob", "will"))}).conn.Close()
	sub.wantAll("$topic/events keyed", "$topic/events keyless", "$topic/events outbox", "$topic/events will")

	keys := map[string]string{"keyed": "ada", "keyless": "", "outbox": "a/b", "will": "bob"}
	for partition := range int32(3) {
		for _, r := range s.cluster.ReadAll("events", partition) {
			placed := len(r.GetKey()) == 0 || record.PartitionForKey(r.GetKey(), 3) == partition
			if string(r.GetKey()) != keys[string(r.GetValue())] || !placed {
				s.Errorf("partition %d has %v", partition, r)
			}
		}
	}
}

func namedRefusals(s suite) {
	const refused = packet.ImplementationSpecificError
	d := s.clean(1)
	for _, name := range []string{"#", "+", "a/b", "", "a b", mqtt.StateTopic, "@abcdefgh@a"} {
		d.trySubscribe("$topic/"+name, refused).trySubscribe("$share/g/$topic/"+name, refused)
	}
	retained := message("$topic/mqtt", "")
	retained.Retain = true
	for _, m := range []packet.Packet{retained, message("$topic/missing", ""), message("$topic/"+mqtt.StateTopic, "")} {
		d.send(m).want(packet.PubAck, refused)
	}
	s.dial(1, packet.V5).hello(packet.Login{Will: &retained}).want(packet.ConnAck, refused)
	for i := range mqtt.MaxNamedTopics {
		d.subscribe(fmt.Sprint("$topic/absent", i))
	}
	d.trySubscribe("$topic/more", packet.QuotaExceeded).subscribe("$topic/absent0").subscribe("absent")
}

// Below feature.MQTTCrossings, $topic/NAME is an ordinary name. Subscriptions from that time read no topic later.
func TestNamedTopicsAcrossTheUpgrade(t *testing.T) {
	t.Parallel()
	const name, shared = "$topic/orders", "$share/g/$topic/orders"
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.MQTTCrossings - 1}
	}})}
	s.cluster.CreateTopic("orders", 1, 1)
	s.cluster.Produce("orders", 0, "history")
	live := s.clean(1).subscribeQoS1("$topic/#")
	s.clean(1).publish(name, "ordinary")
	live.wantAll(name + " ordinary")
	s.persistent(1, "own", false).subscribeQoS1(name).subscribeQoS1("$topic/+").disconnect()
	for _, id := range []string{"member", "absent"} {
		s.persistent(1, id, false).subscribeQoS1(shared).disconnect()
	}

	s.cluster.Stop(1)
	s.cluster.Restart(1, func(cfg *broker.Config) { cfg.Seams.Levels = feature.Supported() })
	s.cluster.Eventually("the new level", func() error {
		if level := inspect.Of(s.cluster.Broker(1)).Route.Metadata.Level(); level < feature.MQTTCrossings {
			return fmt.Errorf("the level is %d", level)
		}
		return nil
	})
	own := s.persistent(1, "own", true).subscribeQoS1(name)
	member := s.persistent(1, "member", true).subscribeQoS1(shared)
	s.cluster.Produce("orders", 0, "new")
	own.wantAll(name + " new")
	member.wantAll(name + " new")
}

func TestNamedPartitionsAreLimited(t *testing.T) {
	t.Parallel()
	const memory, limit = 128 << 20, 64
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		cfg.Memory.LimitBytes = memory
	}})}
	s.cluster.CreateTopic("wide", limit+1, 1)
	s.clean(1).trySubscribe("$topic/wide", packet.QuotaExceeded).
		trySubscribe("$share/g/$topic/wide", packet.QuotaExceeded).subscribe("$share/g/$topic/mqtt")
}
