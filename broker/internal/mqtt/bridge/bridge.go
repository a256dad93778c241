// Package bridge passes messages between a tenant's MQTT topics and the exchange amq.topic of its default virtual host.
//
// A message crosses while it is published, and its acknowledgement waits for both sides. Nothing reads one side to feed
// the other, and no header marks a message. So a client can cause neither a loop nor a bypass:
//
//   - Forward publishes through mq.BridgeEnd.PublishBridged, which does not offer the message to the bridge again.
//   - Destination has messaging append a record to one of MQTT's partitions, and a stored record never crosses.
//
// A message crosses only if its publisher may write on both sides.
package bridge

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Config is what a Bridge needs. All of it is required.
type Config struct {
	Broker    api.BrokerID
	Messaging mq.BridgeEnd
	// Rules returns the rules of this broker's metadata.
	Rules func() *rules.Set
	// Guarded reports whether the broker applies ACLs.
	Guarded func() bool
	// Subscribed returns false if no subscription matches a topic.
	Subscribed func(ctx context.Context, tenant tenancy.Key, topic string) bool
	Now        func() time.Time
}

// Bridge implements mq.Bridge for one broker. It has no goroutine, and keeps no message.
type Bridge struct {
	cfg                Config
	toMQTT, toExchange counters
}

// counters count messages by their outcome.
type counters struct{ passed, denied, unfit, refused atomic.Int64 }

// New returns a Bridge that is attached to messaging.
func New(cfg Config) *Bridge {
	b := &Bridge{cfg: cfg}
	cfg.Messaging.Attach(b)
	return b
}

// Usage returns the figures for the metrics.
func (b *Bridge) Usage() []mqtt.BridgeUsage {
	refused := mqtt.BridgeUsage{To: mq.TopicExchange, Outcome: "refused", Messages: b.toExchange.refused.Load()}
	return append(append(b.toMQTT.usage("mqtt"), b.toExchange.usage(mq.TopicExchange)...), refused)
}

func (c *counters) usage(to string) []mqtt.BridgeUsage {
	return []mqtt.BridgeUsage{
		{To: to, Outcome: "passed", Messages: c.passed.Load()},
		{To: to, Outcome: "denied", Messages: c.denied.Load()},
		{To: to, Outcome: "unfit", Messages: c.unfit.Load()},
	}
}
