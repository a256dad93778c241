package e2e

import (
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
)

func TestPersistentSessionsAreReaders(t *testing.T) {
	t.Parallel()
	s := suite{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withMQTT})}
	s.cluster.CreateTopic("orders", 1, 1)
	parts := inspect.Of(s.cluster.Broker(1))
	check := func(topic string, want ...readers.Reader) {
		t.Helper()
		got, err := parts.Modules.Readers(t.Context(), parts.Route.Metadata.Latest().Topic(topic))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("the readers of %s are %v, %v; want %v", topic, got, err, want)
		}
	}
	s.clean(1).subscribe("hall/#")
	check(mqtt.DefaultTopic)
	s.persistent(1, "thermostat", false).subscribe("hall/#").disconnect()
	all := readers.New(readers.MQTTSession, "")
	all.OrderedAs = "MQTT sessions"
	check(mqtt.DefaultTopic, all)
	check("orders")
}
