package e2e

import (
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// An outbox has a producer ID that no client may use. It replaces one from an earlier release, and does not take
// another writer's batch for its own.
func TestProducerIDOfAnOutbox(t *testing.T) {
	t.Parallel()
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withMQTT})}
	s.cluster.CreateTopic("t", 1, 1, mqtt.FiltersSetting, "t")
	b, tp := s.cluster.Broker(1), api.TopicPartition{Topic: "t"}
	d := s.dial(1, packet.V5).connect(packet.Login{ClientID: "c"}, number(packet.SessionExpiry, 600))
	// publish returns the numbers under which the message is stored.
	publish := func(id uint16, payload string, own bool) api.ProducerID {
		t.Helper()
		d.send(packet.Packet{Type: packet.Publish, QoS: 2, ID: id, Retain: true, Topic: "t", Payload: []byte(payload)})
		d.want(packet.PubRec, 0)
		read, err := b.FetchAnywhere(t.Context(), api.FetchAnywhereRequest{TopicPartition: tp, MaxBytes: 1 << 20})
		must(t, err)
		h, err := record.ParseHeader(read.Batches[len(read.Batches)-1])
		must(t, err)
		if idempotent.IsOwn(h.ProducerID) != own {
			t.Fatalf("%q is stored as producer %d", payload, h.ProducerID)
		}
		return api.ProducerID{ID: h.ProducerID, Epoch: h.ProducerEpoch}
	}
	next := idempotent.NextEpoch(publish(1, "first", true))
	_, err := b.Append(t.Context(), api.AppendRequest{TopicPartition: tp,
		Batch: recordtest.Strings([]string{"foreign"}, recordtest.Producer(next.ID, next.Epoch, 0))})
	must(t, err)
	next = idempotent.NextEpoch(publish(2, "second", true))

	router := inspect.Of(b).Route
	coordinator, err := router.LedHereNow(api.TopicPartition{Topic: mqtt.StateTopic})
	must(t, err)
	id, _ := router.Identify(tp)
	earlier := &state.SetProducer{Partition: id, Old: next, New: api.ProducerID{ID: 7}}
	_, err = coordinator.Propose(t.Context(), state.Encode(&state.Batch{Commands: []state.Command{{Change: earlier}}}))
	must(t, err)
	publish(3, "third", false)
	publish(4, "fourth", true)

	var got []string
	for _, r := range s.cluster.ReadAll("t", 0) {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, []string{"first", "foreign", "second", "third", "fourth"}) {
		t.Errorf("the topic has %q", got)
	}
}
