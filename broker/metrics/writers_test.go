package metrics

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/rate"
)

type storing struct{ api.Broker }

func (storing) AppendAsync(_ context.Context, _ api.AppendRequest, done func(api.AppendResult, error)) {
	done(api.AppendResult{}, nil)
}

// TestWriters: who writes to a topic is told for an hour, by whatever listener and however many connections he comes.
func TestWriters(t *testing.T) {
	s := New("test")
	ada := api.Caller{
		Principal: api.Principal{Type: "User", Name: "ada"}, ClientID: strings.Repeat("x", 5000), Host: "10.0.0.7",
	}
	now := time.Now()
	step := func() []api.Series {
		now = now.Add(api.HistoryStep)
		s.Remember(now, Disk{}, nil)
		return s.History(api.HistoryRequest{Type: api.ResourceUser, Points: 1})
	}
	step()
	for _, listener := range []string{"PLAINTEXT", "GRPC"} {
		ada.Listener = listener
		b := s.Observe(api.Open(storing{}), listener)(ada)
		req := api.AppendRequest{TopicPartition: api.TopicPartition{Topic: "orders"}, Batch: make([]byte, 5000)}
		b.AppendAsync(t.Context(), req, func(api.AppendResult, error) {})
	}
	list := step()
	if len(list) != 1 || list[0].Topic != "orders" || list[0].Points[0] != 2000 ||
		list[0].Name != strings.Repeat("x", clientIDMax)+" at 10.0.0.7, User:ada" {
		t.Fatalf("%+v", list)
	}
	for range api.HistoryPoints - 1 {
		list = step()
	}
	if len(list) != 1 || list[0].Points[0] != 0 {
		t.Errorf("after almost an hour: %+v", list)
	}
	if list = step(); len(list) != 0 || len(s.writers.all) != 0 {
		t.Errorf("after an hour: %+v", list)
	}
}

func TestWritersAreBounded(t *testing.T) {
	var w writers
	write := func(client, topic int) {
		w.wrote(writerKey{Caller: api.Caller{ClientID: fmt.Sprint(client)}, topic: fmt.Sprint(topic)}, 1, 1)
	}
	for i := range writersOfTopicMax + 10 {
		write(i, 0)
	}
	others := w.all[writerKey{topic: "0"}]
	if len(w.all) != writersOfTopicMax+1 || others == nil || others.meter.ReadKind(rate.Published).Total != 10 {
		t.Fatalf("%d writers of one topic, and the sum %v", len(w.all), others)
	}
	for i := range allWritersMax {
		write(0, i+1)
	}
	if len(w.all) != allWritersMax || len(w.series) != writersMax {
		t.Errorf("%d writers, %d with a history", len(w.all), len(w.series))
	}
	for range crowdedSteps + 1 {
		w.remember(new(history), func(seriesKey, float64) {})
	}
	if w.crowded("0") {
		t.Errorf("%d quiet writers leave no room for a new one", len(w.all))
	}
}

func TestWritersOfADeletedTopic(t *testing.T) {
	s, id := New("test"), [16]byte{1}
	s.IdentifyTopics(func(string) [16]byte { return id })
	key := writerKey{Caller: api.Caller{Host: "h"}, protocol: "amqp", topic: "orders", exchange: "shop"}
	s.writers.wrote(key, 2, 10)
	list := s.Writers("orders")
	if len(list) != 1 || list[0].Exchange != "shop" || list[0].Messages.Total != 2 || list[0].Bytes.Total != 10 {
		t.Fatalf("%+v", list)
	}
	id[0]++
	if list := s.Writers("orders"); len(list) != 0 {
		t.Errorf("a new topic with the same name has %+v", list)
	}
	s.Remember(time.Now(), Disk{}, nil)
	if used, _ := s.WritersMemory(); used != 0 {
		t.Errorf("%d bytes are still used", used)
	}
}

// BenchmarkWrote is what it costs per batch.
func BenchmarkWrote(b *testing.B) {
	var w writers
	key := writerKey{Caller: api.Caller{Principal: api.Anonymous, Host: "10.0.0.7", ClientID: "billing"}, topic: "orders"}
	b.ReportAllocs()
	for b.Loop() {
		w.wrote(key, 1, 1000)
	}
}
