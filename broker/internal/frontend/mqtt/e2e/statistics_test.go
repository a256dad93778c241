package e2e

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

const statisticsRoot = "$SYS/broker/"

// awaitStatistics subscribes to some statistics with QoS 0, and reads until they have their values.
func (d *device) awaitStatistics(want map[string]string) {
	d.Helper()
	var filters []packet.Filter
	for name := range want {
		filters = append(filters, packet.Filter{Text: statisticsRoot + name})
	}
	d.subscribeTo(filters...)
	got := map[string]string{}
	defer func() {
		if d.Failed() {
			d.Logf("got %v, want %v", got, want)
		}
	}()
	for !maps.Equal(got, want) {
		p := d.want(packet.Publish, 0)
		got[strings.TrimPrefix(p.Topic, statisticsRoot)] = string(p.Payload)
	}
}

func TestStatistics(t *testing.T) {
	t.Parallel()
	s := suite{t, brokertest.Start(t, brokertest.Options{Tune: withMQTT})}
	must(t, s.set(mqtt.StatisticsIntervalSetting, "1000"))
	for _, test := range []struct {
		name string
		run  func(suite)
	}{{"values", statisticValues}, {"resumed", resumedStatistics}, {"forged", forgedStatistics}, {"off", noStatistics}} {
		t.Run(test.name, func(t *testing.T) { test.run(suite{t, s.cluster}) })
	}
}

func statisticValues(s suite) {
	s.persistent(1, "offline", false).disconnect()
	s.dial(1, packet.V5).connect(packet.Login{ClientID: "expiring"}, number(packet.SessionExpiry, 1)).disconnect()
	slow := s.clean(2, number(packet.MaximumPacketSize, 100)).subscribe("t").subscribe("$share/g/u")
	large := message("t", strings.Repeat("x", 100))
	large.Retain = true
	s.clean(3).send(large).want(packet.PubAck, 0)
	s.clean(3).publish("t", "small")
	slow.receive("t", "small")

	// The subscriptions of each reader count too.
	s.clean(2).awaitStatistics(map[string]string{"subscriptions/count": "6", "shared_subscriptions/count": "1",
		"messages/inflight": "1", "publish/messages/dropped": "1", "publish/messages/received": "0"})
	s.clean(3).awaitStatistics(map[string]string{"publish/messages/received": "2", "publish/bytes/received": "105",
		"messages/received": "6", "messages/inflight": "0"})
	s.clean(1).awaitStatistics(map[string]string{"clients/connected": "6", "clients/disconnected": "1",
		"clients/total": "7", "clients/expired": "1", "retained messages/count": "1", "store/messages/count": "2"})
	if n := len(s.cluster.ReadAll(mqtt.DefaultTopic, 0)); n != 2 {
		s.Errorf("the log has %d records, want the 2 of the clients", n)
	}
}

// The client may remember the packet ID of a statistic with QoS 2, so the next connection must release it.
func resumedStatistics(s suite) {
	d := s.persistent(1, "resumed", false).subscribe(statisticsRoot + "version")
	first := d.receive(statisticsRoot+"version", "flotilla version test")
	d.disconnect()
	d = s.persistent(2, "resumed", true)
	release, again := d.next(), d.next()
	if release.Type != packet.PubRel { // the two have no fixed order
		release, again = again, release
	}
	if release.Type != packet.PubRel || release.ID != first.ID {
		s.Errorf("got %+v, want the release of packet ID %d", release, first.ID)
	}
	if again.Topic != first.Topic || again.ID == first.ID || again.Retain {
		s.Errorf("got %+v after %+v", again, first)
	}
}

func forgedStatistics(s suite) {
	const forged, state = statisticsRoot + "forged", statisticsRoot + "connection/edge/state"
	d := s.clean(1).subscribe(forged).subscribe(state)
	member := s.clean(2).subscribe("$share/g/$SYS/#")
	k, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.Broker(1).Addr("kafka")))
	must(s.T, err)
	defer k.Close()
	must(s.T, k.ProduceSync(s.Context(), &kgo.Record{Topic: mqtt.DefaultTopic, Key: []byte(forged)}).FirstErr())
	s.clean(3).publish(state, "1")
	d.receive(state, "1")
	member.receive(state, "1")
}

func noStatistics(s suite) {
	must(s.T, s.set(mqtt.StatisticsIntervalSetting, "0"))
	s.clean(1).subscribe(statisticsRoot+"+").subscribe("after").
		send(packet.Packet{Type: packet.Publish, Topic: "after"}).receive("after", "")
}

func tenantStatistics(s secured) {
	must(s.T, s.set(mqtt.StatisticsIntervalSetting, "1000"))
	tenant, err := s.tenants.Create(s.Context(), tenancy.CreateRequest{Name: "counted", Admin: "root"})
	must(s.T, err)
	ca, _, err := secure.OpenAuthority(s.dir)
	must(s.T, err)
	dir := filepath.Join(s.dir, "counted")
	must(s.T, ca.IssueClient(dir, "root@"+string(tenant.Key), time.Hour))
	config, err := client.LoadTLS(dir)
	must(s.T, err)

	other := message("devices/ada/counted", "of the default tenant")
	other.Retain = true
	s.as("ada", "").subscribe("devices/ada/in").send(other).want(packet.PubAck, 0)
	s.dialTLS(config, packet.V5).connect(packet.Login{}).publish("own", "abc").awaitStatistics(map[string]string{
		"clients/total": "1", "retained messages/count": "0", "store/messages/count": "1", "subscriptions/count": "6",
		"publish/messages/received": "1", "publish/bytes/received": "3"})
}
