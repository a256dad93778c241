package amqp10

import (
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

func TestParseAddress(t *testing.T) {
	for address, want := range map[string]string{
		"queue://orders":           "queue://orders",
		"queue:///queues/orders":   "queue://orders",
		"queue:///exchanges/x/key": "exchange://x/key",
		"queue://topic://prices":   "topic://prices",
		"queue://topic://a,b":      "queue://topic://a,b",
		"queue://logs.*":           "queue://logs.*",
		"/queues/logs.*":           "exchange:///logs.*",
		"/queues/logs.%3E":         "exchange:///logs.>",
		"/queues/a,b":              "exchange:///a,b",
		"/queues/a*":               "queue://a*",
	} {
		if got, err := parseAddress(address, jms.Queue); err != nil || got.String() != want {
			t.Errorf("%s is %s, %v; want %s", address, got, err, want)
		}
	}
}
