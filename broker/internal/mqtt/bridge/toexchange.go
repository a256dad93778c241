package bridge

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// sessionHeaders describe how a message reached MQTT. As in RabbitMQ, the other side does not get them.
var sessionHeaders = []string{"mqtt-client-id", "mqtt-qos", "mqtt-retain"}

var (
	// These errors name no queue, because the client may not be allowed to know of it.
	errRefused     = fmt.Errorf("%w: it is full, or the message is too large or invalid for it", mqtt.ErrQueueRefused)
	errUnavailable = api.Errorf(api.CodeLeaderNotAvailable, "amq.topic or one of its queues is unavailable")
)

// Sender is the publisher of an MQTT message.
type Sender struct {
	Tenant tenancy.Key
	User   string
	// Connection numbers the MQTT connections of this broker.
	Connection uint64
	// MayRoute reports whether the sender may write to a routing key. If it is nil, the sender may.
	MayRoute func(key string) bool
	// Producer counts the message for the queues that get it.
	Producer ops.Producer
}

// Bound reports whether the MQTT messages of a tenant can reach a queue. vhost is the tenant's default virtual host.
func (b *Bridge) Bound(ctx context.Context, vhost string) (bool, error) {
	if !b.cfg.Rules().Metadata.BridgesMQTT() {
		return false, nil
	}
	bound, err := b.cfg.Messaging.TopicsBound(ctx, vhost)
	if err != nil {
		return false, errUnavailable
	}
	return bound, nil
}

// VHost returns the virtual host that a tenant's MQTT messages enter.
func VHost(tenant tenancy.Key) string { return tenant.Qualify(mq.DefaultVHost) }

// Forward routes a message through amq.topic. Each queue stores messages in the order of the calls. Forward blocks for
// backpressure until ctx ends. If it returns a retriable error, no queue has the message, and it does not call done.
// Otherwise done gets nil, mqtt.ErrQueueRefused, or a retriable error, possibly within the call.
func (b *Bridge) Forward(ctx context.Context, from Sender, m *mqtt.Message, done func(error)) error {
	key, ok := RoutingKey(m.Topic)
	switch {
	case !ok:
		b.toExchange.unfit.Add(1)
	case from.MayRoute != nil && !from.MayRoute(key):
		b.toExchange.denied.Add(1)
	default:
		return b.publish(ctx, from, toMessage(m, key), done)
	}
	done(nil)
	return nil
}

func (b *Bridge) publish(ctx context.Context, from Sender, m *mq.Message, done func(error)) error {
	// An AMQP connection has an epoch, so it never shares this account. The serial number of the wills is 0.
	holder := &mq.Holder{Tenant: from.Tenant, User: from.User,
		Connection: mq.Owner{Broker: b.cfg.Broker, Serial: from.Connection}}
	outcome := &outcome{b, done}
	queues, err := b.cfg.Messaging.PublishBridged(ctx,
		mq.Publish{Holder: holder, VHost: VHost(from.Tenant), Message: m, Publisher: outcome, Producer: from.Producer})
	if retriable(err) {
		return errUnavailable
	}
	if queues > 0 {
		b.toExchange.passed.Add(1)
	} else {
		outcome.Stored(0, err)
	}
	return nil
}

func toMessage(from *mqtt.Message, key string) *mq.Message {
	r := from.Record()
	r.Key = nil // the routing key stands for it
	// A user property must not pass for the envelope, which holds the user ID and further routing keys.
	r.Headers = slices.DeleteFunc(r.Headers, func(h record.HeaderField) bool { return h.Key == mq.EnvelopeHeader })
	m := mq.FromRecord(mq.Name{}, &r)
	m.Exchange, m.RoutingKey = mq.TopicExchange, key
	if from.QoS == 0 {
		m.DeliveryMode = mq.Transient
	}
	for _, name := range sessionHeaders {
		delete(m.Headers, name)
	}
	m.Timestamp = 0
	return m
}

// retriable reports whether a message can succeed if its client repeats it. It accepts nil.
func retriable(err error) bool {
	if err == nil || mq.RefusalOf(err) != 0 {
		return false
	}
	code := api.CodeOf(err)
	return code.Retriable() || code == api.CodeInternal || code == api.CodeProducerFenced
}

// outcome implements mq.Publisher for one message.
type outcome struct {
	bridge *Bridge
	done   func(error)
}

func (*outcome) Blocked(string) {}

func (o *outcome) Stored(_ uint64, err error) {
	switch {
	case err == nil, mq.RefusalOf(err) == mq.NotFound: // a queue that has ended needs no message
		o.done(nil)
	case retriable(err):
		o.done(errUnavailable)
	default:
		o.bridge.toExchange.refused.Add(1)
		o.done(errRefused)
	}
}
