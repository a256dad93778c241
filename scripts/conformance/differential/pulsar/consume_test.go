package pulsar

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/pulsar-client-go/pulsar"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// consumer is a consumer or a reader.
type consumer struct {
	session *session
	step    harness.Step
	client  pulsar.Consumer
	reader  pulsar.Reader
	// received has the last delivery of each message.
	received map[string]pulsar.Message
}

var subscriptionTypes = map[string]pulsar.SubscriptionType{"shared": pulsar.Shared, "failover": pulsar.Failover,
	"key": pulsar.KeyShared}

// subscribe is "consumer LABEL TOPIC SUBSCRIPTION". The topic may be a list with commas, or with pattern=true a regular
// expression. See consumerOptions for the other options.
func (s *session) subscribe(call harness.Call) []string {
	if s.consumers[call.Arg(0)] != nil {
		return []string{"already open"}
	}
	c := &consumer{session: s, step: call.Step, received: map[string]pulsar.Message{}}
	options := s.consumerOptions(call)
	if call.Bool("notices") {
		options.EventListener = c
	}
	client, err := s.client(call).Subscribe(options)
	if err == nil {
		c.client = client
		s.consumers[call.Arg(0)] = c
	}
	return []string{outcome(err)}
}

func (s *session) consumerOptions(call harness.Call) pulsar.ConsumerOptions {
	o := pulsar.ConsumerOptions{Name: call.Arg(0), SubscriptionName: unescaped(call.Arg(2)),
		Schema: schemaOf(call.Step),
		Type:   subscriptionTypes[call.Option("type")], PriorityLevel: call.Int("priority", 0),
		ReceiverQueueSize: call.Int("queue", 0), ReadCompacted: call.Bool("compacted"),
		EnableBatchIndexAcknowledgment: call.Bool("index-acks"), AckWithResponse: call.Bool("receipts"),
		Properties: pairs(call.Option("properties")), SubscriptionProperties: pairs(call.Option("subscription-properties")),
		StartMessageIDInclusive: call.Bool("inclusive"), AckGroupingOptions: &pulsar.AckGroupingOptions{MaxSize: 1},
		NackRedeliveryDelay: 30 * time.Millisecond, NackPrecisionBit: new(int64(1)), BackOffPolicyFunc: newPromptly,
		AutoDiscoveryPeriod: time.Hour, Decryption: decryptionOf(call.Step),
		ReplicateSubscriptionState: call.Bool("replicated")}
	switch topics := strings.Split(call.Arg(1), ","); {
	case call.Bool("pattern"):
		o.TopicsPattern = s.topic(call.Arg(1))
	case len(topics) == 1:
		o.Topic = s.topicOf(call.Step, topics[0])
	default:
		for _, topic := range topics {
			o.Topics = append(o.Topics, s.topic(topic))
		}
	}
	if call.Option("from") == "earliest" {
		o.SubscriptionInitialPosition = pulsar.SubscriptionPositionEarliest
	}
	if call.Option("durable") == "false" {
		o.SubscriptionMode = pulsar.NonDurable
	}
	if o.Type == pulsar.KeyShared {
		o.KeySharedPolicy = keyPolicy(call)
	}
	if n := call.Int("max-deliveries", 0); n > 0 {
		o.RetryEnable = call.Bool("retry")
		o.DLQ = &pulsar.DLQPolicy{MaxDeliveries: uint32(n), DeadLetterTopic: s.topic("dead"),
			RetryLetterTopic: s.topic("retry"), InitialSubscriptionName: call.Option("initial-subscription")}
	}
	return o
}

// keyPolicy reads any-order=true and ranges=FROM,TO,FROM,TO.
func keyPolicy(call harness.Call) *pulsar.KeySharedPolicy {
	policy := &pulsar.KeySharedPolicy{AllowOutOfOrderDelivery: call.Bool("any-order")}
	if ranges := call.Option("ranges"); ranges != "" {
		policy.Mode = pulsar.KeySharedPolicyModeSticky
		for bound := range strings.SplitSeq(ranges, ",") {
			n, _ := strconv.Atoi(bound)
			policy.HashRanges = append(policy.HashRanges, n)
		}
	}
	return policy
}

// BecameActive reports a notice of a Failover subscription, if the consumer has notices=true.
func (c *consumer) BecameActive(_ pulsar.Consumer, topic string, _ int32) { c.notice("active", topic) }

func (c *consumer) BecameInactive(_ pulsar.Consumer, topic string, _ int32) {
	c.notice("inactive", topic)
}

func (c *consumer) notice(text, topic string) {
	topic = c.session.local(topic)
	c.session.note(c.step.Arg(0), event{" " + topic, text + " on " + topic})
}

// read is "reader LABEL TOPIC POSITION", with the option inclusive. The answer says whether a message is available.
func (s *session) read(call harness.Call) []string {
	start := s.position(call.Arg(2))
	if s.consumers[call.Arg(0)] != nil || start == nil {
		return []string{"not possible"}
	}
	reader, err := s.client(call).CreateReader(pulsar.ReaderOptions{Topic: s.topic(call.Arg(1)), Name: call.Arg(0),
		SubscriptionName: "of-" + call.Arg(0), StartMessageID: start, StartMessageIDInclusive: call.Bool("inclusive"),
		Schema: schemaOf(call.Step), BackoffPolicyFunc: newPromptly, Decryption: decryptionOf(call.Step)})
	if err != nil {
		return []string{outcome(err)}
	}
	s.consumers[call.Arg(0)] = &consumer{session: s, step: call.Step, reader: reader,
		received: map[string]pulsar.Message{}}
	return []string{fmt.Sprint("ok has-next=", reader.HasNext())}
}

// position reads "earliest", "latest" or a message's label. It is nil for an unknown one.
func (s *session) position(name string) pulsar.MessageID {
	switch m := s.sent[name]; {
	case name == "earliest":
		return pulsar.EarliestMessageID()
	case name == "latest":
		return pulsar.LatestMessageID()
	case m != nil:
		return m.id
	}
	return nil
}

func (c *consumer) close() error {
	if c.reader != nil {
		c.reader.Close()
	} else {
		c.client.Close()
	}
	return nil
}

// awaitConsumers makes a request with each consumer. Its response follows the consumer's reconnection and its earlier
// acknowledgements, so the quiet period need not cover those.
func (s *session) awaitConsumers(call harness.Call) {
	for _, c := range s.consumers {
		if c.step.Option("persistent") == "false" { // such a topic has no last message
			continue
		}
		within(call, func() error {
			_, err := c.lastIDs()
			return err
		})
	}
}

func (c *consumer) lastIDs() (map[string]pulsar.MessageID, error) {
	if c.reader != nil {
		id, err := c.reader.GetLastMessageID()
		return map[string]pulsar.MessageID{c.reader.Topic(): id}, err
	}
	list, err := c.client.GetLastMessageIDs()
	ids := map[string]pulsar.MessageID{}
	for _, id := range list {
		ids[id.Topic()] = id
	}
	return ids, err
}

// last is "last CONSUMER". It names the last message of each partition.
func (s *session) last(call harness.Call) (lines []string) {
	c := s.consumers[call.Arg(0)]
	if c == nil {
		return notOpen
	}
	var ids map[string]pulsar.MessageID
	result := within(call, func() (err error) {
		ids, err = c.lastIDs()
		return err
	})
	if result[0] != "ok" {
		return result
	}
	for _, topic := range slices.Sorted(maps.Keys(ids)) {
		id, name := ids[topic], s.local(topic)
		lines = append(lines, name+" "+s.named(name, id.LedgerID(), id.EntryID(), id.BatchIdx()))
	}
	return lines
}

// drain turns the messages that have arrived into events. A consumer with idle=true leaves them in its queue.
func (c *consumer) drain() {
	for !c.step.Bool("idle") {
		m := c.next()
		if m == nil {
			return
		}
		c.received[labelOf(m.Payload())] = m
		c.session.note(c.step.Arg(0), event{m.Topic(), c.describe(m)})
	}
}

func (c *consumer) next() pulsar.Message {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Millisecond)
	defer cancel()
	var m pulsar.Message
	if c.reader != nil {
		m, _ = c.reader.Next(ctx)
	} else {
		m, _ = c.client.Receive(ctx)
	}
	return m
}

// describe leaves out what is empty, and what agrees with the message's receipt.
func (c *consumer) describe(m pulsar.Message) string {
	s, label, id := c.session, labelOf(m.Payload()), m.ID()
	l, topic := line{label}, s.local(m.Topic())
	if topic != unescaped(c.step.Arg(1)) {
		add(&l, "topic", topic)
	}
	add(&l, "null", m.IsNullValue())
	add(&l, "redeliveries", m.RedeliveryCount())
	add(&l, "key", m.Key())
	add(&l, "ordering-key", m.OrderingKey())
	add(&l, "producer", chosenName(m.ProducerName()))
	if id.BatchSize() > 1 {
		add(&l, "batch", fmt.Sprint(id.BatchIdx(), "/", id.BatchSize()))
	}
	add(&l, "event-time", max(m.EventTime().UnixMilli(), 0))
	if version := m.SchemaVersion(); len(version) == 8 {
		add(&l, "schema", fmt.Sprint(binary.BigEndian.Uint64(version)))
	}
	for _, key := range slices.Sorted(maps.Keys(m.Properties())) {
		if !strings.HasPrefix(key, "ORIGIN_MESSAGE_ID") { // the client copies an ID into these
			l = append(l, key+":"+s.local(m.Properties()[key]))
		}
	}
	original := s.sent[label]
	add(&l, "corrupt", original != nil && !bytes.Equal(original.payload, m.Payload()))
	if original != nil && strings.HasPrefix(topic, original.topic) {
		add(&l, "other-id", s.named(topic, id.LedgerID(), id.EntryID(), id.BatchIdx()) != label)
		add(&l, "other-time", m.PublishTime().Before(original.before) || m.PublishTime().After(original.after))
	}
	return l.String()
}

// chosenName returns "" for a producer name that the server or the client has made up.
func chosenName(name string) string {
	if strings.Contains(name, "-") {
		return ""
	}
	return name
}
