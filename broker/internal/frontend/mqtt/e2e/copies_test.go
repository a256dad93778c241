package e2e

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func TestRestoredTopicTakesNoLiveTraffic(t *testing.T) {
	t.Parallel()
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		cfg.Seams.ObjectStore = objectstore.NewMemory(1)
	}})}
	conn, err := client.New([]string{s.cluster.Broker(1).GRPCAddr()})
	must(t, err)
	defer conn.Close()
	admin, ctx := conn.Admin(), t.Context()
	holds := func(counts map[string]int) {
		t.Helper()
		for topic, want := range counts {
			if got := len(s.cluster.ReadAll(topic, 0)); got != want {
				t.Errorf("topic %s has %d messages, want %d", topic, got, want)
			}
		}
	}
	s.cluster.CreateTopic("sensors", 1, 1, mqtt.FiltersSetting, "hall/#,roof/#")
	backup, err := admin.CreateBackup(ctx, client.BackupOptions{})
	must(t, err)
	must(t, admin.RestoreTopic(ctx, backup.ID, "sensors", "copy"))
	s.clean(1).publish("hall/1", "a")
	holds(map[string]int{"sensors": 1, "copy": 0})

	// Under its own name, a deleted topic gets back the filters that have no successor.
	must(t, admin.DeleteTopic(ctx, "sensors"))
	s.cluster.CreateTopic("successor", 1, 1, mqtt.FiltersSetting, "hall/#")
	must(t, admin.RestoreTopic(ctx, backup.ID, "sensors", "sensors"))
	s.clean(1).publish("hall/1", "b").publish("hall/1", "c").publish("roof/1", "d")
	holds(map[string]int{"successor": 2, "sensors": 1, "copy": 0})
}

func TestSwitchoverToAnOlderClusterNamesSessionsAndRetainedMessages(t *testing.T) {
	t.Parallel()
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withMQTT})}
	target := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.MirroredState - 1}
	}}).Broker(1)
	s.persistent(1, "thermostat", false).subscribe("hall/#").disconnect()
	retained := message("hall/limit", "21")
	retained.Retain = true
	s.clean(1).send(retained).want(packet.PubAck, packet.Success)
	_, err := target.CreateMirror(t.Context(), mirror.CreateRequest{Name: "dr", Topics: ".*",
		Source: mirror.Source{Brokers: []string{s.cluster.Broker(1).KafkaAddr()}}})
	must(t, err)
	_, err = target.PromoteMirror(t.Context(), mirror.PromoteRequest{Name: "dr", Switchover: true})
	if err == nil || !strings.Contains(err.Error(), "thermostat") || !strings.Contains(err.Error(), "hall/limit") {
		t.Fatalf("the switchover returned %v", err)
	}
}
