package mqtt

import (
	"errors"
	"strings"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
)

const (
	// SystemPrefix begins the MQTT topics of the statistics.
	SystemPrefix = "$SYS/"
	// StatisticsIntervalSetting is the setting of the cluster that says how often the statistics are updated.
	StatisticsIntervalSetting = "mqtt.sys.interval.ms"
	// DefaultStatisticsIntervalMs is the default of StatisticsIntervalSetting.
	DefaultStatisticsIntervalMs = 10_000

	// bridgeStates are the topics on which Mosquitto's bridges report whether they are connected.
	bridgeStates = SystemPrefix + "broker/connection/+/state"
)

// ErrReserved refuses a message with a Reserved topic. A client that cannot be told so gets an ordinary
// acknowledgement.
var ErrReserved = errors.New("the topic name is reserved for the broker")

// Reserved reports whether no client may publish to a topic, whatever the ACLs say. The names are Mosquitto's.
func Reserved(topic string) bool {
	if strings.HasPrefix(topic, "$SYS") {
		return !filter.Match(bridgeStates, topic)
	}
	return strings.HasPrefix(topic, "$share") || strings.HasPrefix(topic, "$CONTROL/")
}

// IsStatistic reports whether subscribers take a message with this topic for one of the broker's statistics.
func IsStatistic(topic string) bool { return strings.HasPrefix(topic, SystemPrefix) && Reserved(topic) }

// Counters count the traffic of one tenant's connections at one broker.
type Counters struct {
	Received, Sent Flow
	// Connections counts the accepted connections.
	Connections atomic.Int64
	// Dropped counts the deliveries that exceeded their subscriber's Maximum Packet Size.
	Dropped atomic.Int64
}

// Flow counts the traffic in one direction.
type Flow struct {
	// Packets and Bytes count all kinds of packets.
	Packets, Bytes atomic.Int64
	// Messages and PayloadBytes count PUBLISH packets.
	Messages, PayloadBytes atomic.Int64
}
