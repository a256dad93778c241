package bridge

import (
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/publish"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// queueName stands for MQTT's topics in the errors that a publisher gets. No client can declare a queue of this name.
const queueName = "amq.mqtt"

// Open implements mq.Bridge. The topics that it looks for exist from the tenant's first MQTT connection on.
func (b *Bridge) Open(vhost string) bool {
	tenant, local := tenancy.Split(vhost)
	set := b.cfg.Rules()
	if local != mq.DefaultVHost || len(set.Sources) == 0 || !set.Metadata.BridgesMQTT() {
		return false
	}
	return set.Metadata.Topic(mqtt.StateTopic) != nil && set.Of(tenant).Default != nil
}

// Destination implements mq.Bridge.
func (b *Bridge) Destination(
	vhost string, m *mq.Message, via mq.Passage, writer ops.Permissions,
) (mq.Destination, bool) {
	set, now := b.cfg.Rules(), b.cfg.Now().UnixMilli()
	c := &mqttCopy{bridge: b, tenant: tenancy.Of(vhost)}
	topic, fits := TopicName(m.RoutingKey)
	c.topic = topic
	delayed := via.Delay > 0 || m.JMS != nil && m.JMS.Due > now // MQTT would deliver the message at once
	to := set.Of(c.tenant).Route(topic)
	if !fits || delayed || to == nil || to.Of.ReadOnly() {
		b.toMQTT.unfit.Add(1)
		return mq.Destination{}, false
	}
	if set.Metadata.Level >= feature.ExtraRoutingKeys {
		c.addExtraTopics(via.ExtraKeys, to)
	}
	if !c.Allowed(writer) {
		return mq.Destination{}, false
	}
	c.record, c.filtered = toRecord(m, topic, to, now), tenancy.Local(to.Topic) != mqtt.DefaultTopic
	if record.HeaderSize+record.RecordSizeMax(c.Record()) > set.Metadata.TopicConfig(to.Of, api.NoBroker).MaxMessageBytes {
		b.toMQTT.unfit.Add(1)
		return mq.Destination{}, false
	}
	b.toMQTT.passed.Add(1)
	q := &mq.Queue{ID: mq.QueueID(to.Of.ID), TopicID: mq.QueueID(to.Of.ID), Topic: to.Topic, Stream: true}
	q.Name = mq.Name{VHost: vhost, Name: queueName}
	return mq.Destination{Queue: q.Part(to.Partition), Key: topic, Copy: c}, true
}

// toRecord returns the record that MQTT would store for a message with QoS 1. now is in Unix ms.
func toRecord(from *mq.Message, topic string, to *rules.Source, now int64) record.Record {
	inQueue := publish.Record(from, mq.Destination{Queue: &mq.Queue{}}, now, feature.MessageProperties)
	inQueue.Value = nil // FromRecord would copy it
	inQueue.Headers = slices.DeleteFunc(inQueue.Headers, isMQTTField)
	m := mqtt.FromRecord(&inQueue, topic)
	m.Payload = from.Body
	r := m.Record()
	mqtt.SetOrigin(&r, tenancy.Local(to.Topic))
	return r
}

// isMQTTField reports whether a header would set a field that only MQTT's publishers have, such as the client ID.
func isMQTTField(h record.HeaderField) bool {
	return strings.HasPrefix(h.Key, "mqtt-") && !strings.HasPrefix(h.Key, properties.MQTTEscape)
}

// mqttCopy implements mq.BridgeCopy.
type mqttCopy struct {
	bridge *Bridge
	tenant tenancy.Key
	topic  string
	extra  []string // see mqtt.ExtraTopics
	record record.Record
	// filtered says that mqtt.filters has chosen the topic that stores the record, for the readers of other protocols.
	filtered bool
}

func (c *mqttCopy) addExtraTopics(keys []string, to *rules.Source) {
	for _, key := range keys {
		topic, fits := TopicName(key)
		if fits && len(c.extra) < mqtt.MaxExtraTopics && to.Serves([]byte(topic)) {
			c.extra = append(c.extra, topic)
		} else {
			c.bridge.toMQTT.unfit.Add(1)
		}
	}
}

func (c *mqttCopy) Record() record.Record {
	r := c.record
	if len(c.extra) > 0 {
		r.Headers = append(slices.Clip(r.Headers), mqtt.ExtraTopicsHeader(c.extra))
	}
	return r
}

func (c *mqttCopy) Wanted(ctx context.Context) bool {
	subscribed := func(topic string) bool { return c.bridge.cfg.Subscribed(ctx, c.tenant, topic) }
	return c.filtered || subscribed(c.topic) || slices.ContainsFunc(c.extra, subscribed)
}

// Allowed also removes the extra topics that the writer may not use.
func (c *mqttCopy) Allowed(writer ops.Permissions) bool {
	if !c.allows(writer, c.topic) {
		return false
	}
	c.extra = slices.DeleteFunc(c.extra, func(topic string) bool { return !c.allows(writer, topic) })
	return true
}

// allows counts a denial. Where ACLs apply, it denies a dead letter or a delayed message, whose publisher is unknown:
// anybody with a queue of their own could otherwise write to every MQTT topic.
func (c *mqttCopy) allows(writer ops.Permissions, topic string) bool {
	allowed := !c.bridge.cfg.Guarded()
	if writer.Who != nil {
		allowed = writer.Tenant() == c.tenant && writer.Rules().AllowsFilter(writer.Who, api.OpWrite, topic)
	}
	if !allowed {
		c.bridge.toMQTT.denied.Add(1)
	}
	return allowed
}
