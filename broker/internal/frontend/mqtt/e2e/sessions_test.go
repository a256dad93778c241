package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func (s suite) set(key, value string) error {
	return s.cluster.Broker(1).AlterBroker(s.Context(),
		api.AlterBrokerRequest{Broker: api.NoBroker, Set: map[string]string{key: value}})
}

func (s suite) newAdmin(options ...client.Option) *client.Admin {
	native, err := client.New([]string{s.cluster.Broker(1).GRPCAddr()}, options...)
	must(s.T, err)
	s.Cleanup(func() { _ = native.Close() })
	return native.Admin()
}

func (s suite) awaitSessions(admin *client.Admin, filter client.MQTTSessionFilter, want ...string) {
	s.Helper()
	s.cluster.Eventually(fmt.Sprint("the sessions ", want), func() error {
		sessions, err := admin.ListMQTTSessions(s.Context(), filter)
		if !slices.EqualFunc(sessions, want, func(x client.MQTTSession, id string) bool { return x.ClientID == id }) {
			return fmt.Errorf("got %+v, %v", sessions, err)
		}
		return err
	})
}

func TestListDeleteAndExpireSessions(t *testing.T) {
	t.Parallel()
	s := startSingle(t)
	admin, devices := s.newAdmin(), client.MQTTSessionFilter{Prefix: "d-"}
	s.awaitSessions(admin, client.MQTTSessionFilter{})
	watcher := s.clean(1).subscribe("will")
	online := s.dial(1, packet.V311).connect(packet.Login{ClientID: "d-online", Will: new(message("will", "gone"))})
	s.persistent(1, "d-deleted", false).subscribe("a").disconnect()
	s.persistent(1, "d-expired", false).disconnect()
	s.dial(1, packet.V5).connect(packet.Login{ClientID: "d-own"}, number(packet.SessionExpiry, 600)).disconnect()
	s.awaitSessions(admin, client.MQTTSessionFilter{OfflineFor: 1}, "d-deleted", "d-expired", "d-own")
	s.awaitSessions(admin, client.MQTTSessionFilter{OfflineFor: time.Hour})
	all, err := admin.ListMQTTSessions(t.Context(), devices)
	must(t, err)
	if all[0].Subscriptions != 1 || all[0].Expiry >= 0 || !all[2].Connected || all[3].Expiry != 10*time.Minute {
		t.Errorf("got %+v", all)
	}

	deleted, err := admin.DeleteMQTTSessions(t.Context(), []string{"d-online", "d-deleted", "unknown"}, 1)
	if err != nil || !slices.Equal(deleted, []string{"d-deleted"}) {
		t.Fatalf("deleted %v: %v", deleted, err)
	}
	must(t, s.set(mqtt.SessionExpirySetting, "1000"))
	s.awaitSessions(admin, devices, "d-online", "d-own")
	_, err = admin.DeleteMQTTSessions(t.Context(), []string{"d-online"}, 0)
	must(t, err)
	online.wantClosed()
	watcher.receive("will", "gone")
	s.persistent(1, "d-online", false)
}

func numberedFilters(format string, first, count int) (filters []packet.Filter) {
	for i := range count {
		filters = append(filters, packet.Filter{Text: fmt.Sprintf(format, first+i), QoS: 1})
	}
	return filters
}

func TestManySubscriptions(t *testing.T) {
	t.Parallel()
	s := startSingle(t)
	filters := numberedFilters("building/floor/room/device/sensor-%d/temperature", 0, 3000)
	pub, some := s.clean(1), []packet.Filter{filters[0], filters[1], filters[1500], filters[2999]}
	large := strings.Repeat("x", 100_000) // several of them exceed one reply of the coordinator
	for _, f := range some {
		m := message(f.Text, large)
		m.Retain = true
		pub.send(m).want(packet.PubAck, 0)
	}
	d := s.persistent(1, "many", false)
	if got := d.subscribeTo(filters...); !slices.Equal(got, slices.Repeat([]packet.Reason{1}, len(filters))) {
		t.Fatalf("got %#x", slices.Compact(got))
	}
	for _, f := range some {
		d.answer(packet.PubAck, d.receive(f.Text, large))
	}
	d.disconnect()

	must(t, s.set(mqtt.MaxSubscriptionsSetting, "1"))
	pub.subscribe("a").trySubscribe("b", packet.QuotaExceeded).subscribe("a").publish(filters[2998].Text, "kept")
	s.persistent(1, "many", true).receive(filters[2998].Text, "kept")
}

// Below feature.MQTTOrder, clients are served with the commands and records of the previous release.
func TestBeforeHandovers(t *testing.T) {
	t.Parallel()
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMQTT(cfg)
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.MQTTOrder - 1}
	}})}
	takeoverOrder(s)
	s.clean(1).subscribe("$SYS/broker/clients/+").subscribe("$SYS/broker/version").
		receive("$SYS/broker/version", "flotilla version test")
	d := s.persistent(1, "old", false).subscribe("kept").subscribe("lowered")
	d.subscribeTo(packet.Filter{Text: "lowered"})
	d.disconnect()
	s.clean(1).publish("kept", "v")
	for _, r := range s.cluster.ReadAll(mqtt.DefaultTopic, 0) {
		for _, h := range r.GetHeaders() {
			if h.GetKey() == "mqtt-origin" {
				t.Fatalf("got %v", r)
			}
		}
	}
	_, err := s.newAdmin().DeleteMQTTSessions(t.Context(), []string{"old"}, 0)
	for _, err := range []error{err, s.set(mqtt.SessionExpirySetting, "1000")} {
		if err == nil || !strings.Contains(err.Error(), "needs feature level") {
			t.Errorf("got %v", err)
		}
	}

	s.cluster.Stop(1)
	s.cluster.Restart(1, func(cfg *broker.Config) { cfg.Seams.Levels = feature.Supported() })
	s.awaitSessions(s.newAdmin(), client.MQTTSessionFilter{Prefix: "old"}, "old")
	s.persistent(1, "old", true).receive("kept", "v")
}
