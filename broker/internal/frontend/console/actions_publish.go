package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	decisions "github.com/flotilla-log/flotilla/broker/internal/ops/explain"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

const (
	// publishTimeout bounds the wait for the quota and for the confirmation of a test message.
	publishTimeout = 20 * time.Second
	// routedBytesMax bounds the value and the headers of a test message for an exchange or an MQTT topic.
	routedBytesMax = 1 << 20
	// commandValueMax is the longest value that a shown command repeats, in bytes.
	commandValueMax = 1000
)

var (
	messageKeyField     = field{Name: "key", Label: "Key", Kind: "exact", Optional: true}
	messageValueField   = field{Name: "value", Label: "Value", Kind: "text-block", Optional: true}
	messageHeadersField = field{Name: "headers", Label: "Headers", Kind: "area", Optional: true,
		Hint: "name: value, one per line."}
)

var publishToTopic = action{
	Name: "publish-topic", Group: "Test messages", Title: "Produce a record", Button: "Produce", Post: true,
	Does: "produce", plan: planPublishToTopic, run: withinQuota(runPublishToTopic), AuditAs: "topic",
	About: "Appends one record to a topic.",
	Fields: []field{topicField, messageKeyField, messageValueField,
		{Name: "null", Label: "null instead of a value", Kind: "check"}, messageHeadersField,
		{Name: "partition", Label: "Partition", Kind: "number", Optional: true, Hint: "Empty: by the key."}},
}

var publishActions = []action{
	publishToTopic,
	{
		Name: "publish-queue", Group: "Test messages", Title: "Send to a queue", Button: "Send", Post: true,
		Does: "queue send", plan: planPublishToQueue, run: withinQuota(runPublishToQueue), AuditAs: "topic",
		About:  "Sends one message to a queue.",
		Fields: []field{queueField, messageKeyField, messageValueField, messageHeadersField},
	},
	{
		Name: "publish-exchange", Group: "Test messages", Title: "Publish to an exchange", Button: "Publish", Post: true,
		Does: "routing", plan: planPublishToExchange, run: withinQuota(runPublishToExchange), AuditAs: "exchange",
		About: "Publishes one persistent message as an AMQP client does, and waits for its confirmation.",
		Fields: []field{
			{Name: "exchange", Label: "Exchange", Kind: "text", Optional: true,
				Hint: "Empty: the default exchange, which routes to the queue that the routing key names."},
			vhostField,
			{Name: "routing-key", Label: "Routing key", Kind: "exact", Optional: true}, messageValueField, messageHeadersField},
	},
	{
		Name: "publish-mqtt", Group: "Test messages", Title: "Publish to an MQTT topic", Button: "Publish", Post: true,
		Does: "mqtt", plan: planPublishToMQTT, run: withinQuota(runPublishToMQTT), AuditAs: "mqtt-topic",
		About: "Publishes one message with QoS 1 from a temporary session. Headers become user properties.",
		Fields: []field{{Name: "topic", Label: "MQTT topic", Kind: "exact"}, messageValueField, messageHeadersField,
			{Name: "retain", Label: "Retain the message", Kind: "check"}},
	},
}

// produce serves POST /produce, which is the action publish-topic with the value exactly as it was sent.
func produce(q *request) (string, error) {
	f := form{}
	for _, one := range publishToTopic.Fields {
		f[one.Name] = q.PostFormValue(one.Name)
	}
	return publishToTopic.perform(q, f)
}

// withinQuota delays a publication for as long as the user is throttled, as listeners do with their clients.
func withinQuota(
	publish func(context.Context, api.Broker, form) (string, error),
) func(context.Context, Broker, form) (string, error) {
	return func(ctx context.Context, b Broker, f form) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, publishTimeout)
		defer cancel()
		select {
		case <-time.After(whole(b).Throttled(api.UsesProduce)):
			return publish(ctx, whole(b), f)
		case <-ctx.Done():
			return "", api.Errorf(api.CodeThrottled, "nothing was published, because you have exceeded your quota")
		}
	}
}

func (f form) message() (m api.Message, _ error) {
	if !f.isChecked("null") {
		m.Value = []byte(f["value"])
	}
	if f["key"] != "" {
		m.Key = []byte(f["key"])
	}
	for line := range strings.Lines(f["headers"]) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		name, value, ok := strings.Cut(line, ":")
		if !ok {
			return m, api.Errorf(api.CodeInvalidRequest,
				"the header %q has no colon: write name: value, one on each line", line)
		}
		m.Headers = append(m.Headers,
			record.HeaderField{Key: strings.TrimSpace(name), Value: []byte(strings.TrimSpace(value))})
	}
	return m, nil
}

// planShowingMessage returns a plan with the parts of a message.
func planShowingMessage(text string, m api.Message) plan {
	p := plan{Text: text, table: table{Heads: []string{"Part", "Content"}}}
	if m.Key != nil {
		p.row("Key", contentOf(m.Key).Short)
	}
	if m.Value == nil {
		p.row("Value", "null")
	} else {
		p.row("Value, "+bytesOf(int64(len(m.Value))), contentOf(m.Value).Short)
	}
	for _, h := range m.Headers {
		p.row("Header "+h.Key, contentOf(h.Value).Short)
	}
	return p
}

// shownValue is the value for a command, or a placeholder if it is long.
func shownValue(m api.Message) string {
	if len(m.Value) > commandValueMax {
		return "VALUE"
	}
	return string(m.Value)
}

// commandLine is command for any program, whose name is the first word. It keeps the order of the words.
func commandLine(words ...string) string { return strings.TrimPrefix(command(words...), "flotilla ") }

func messageFlags(f form, m api.Message) []string {
	flags := f.flags("key")
	for _, h := range m.Headers {
		flags = append(flags, "--header", h.Key+"="+string(h.Value))
	}
	return flags
}

// topicToWrite describes a topic that is not internal.
func topicToWrite(ctx context.Context, b api.Broker, name string) (api.TopicMetadata, error) {
	t := b.Metadata([]string{name}).Topics[0]
	if t.Unknown || t.Denied {
		// This call waits for current metadata, and writes a missing permission to the audit log.
		if _, err := b.DescribeTopic(ctx, name); err != nil {
			return t, err
		}
		t = b.Metadata([]string{name}).Topics[0]
	}
	if t.Internal || len(t.Partitions) == 0 {
		return t, api.Errorf(api.CodeUnknownTopicOrPartition, "there is no topic %q", name)
	}
	return t, nil
}

// record returns the form's message, and its partition.
func (f form) record(ctx context.Context, b api.Broker) (m api.Message, partition int32, err error) {
	if err := f.require("topic"); err != nil {
		return m, 0, err
	}
	t, err := topicToWrite(ctx, b, f["topic"])
	if err != nil {
		return m, 0, err
	}
	if m, err = f.message(); err != nil {
		return m, 0, err
	}
	asked := cmp.Or(f["partition"], f[pinPrefix+"partition"])
	partition, err = partitionFor(asked, t.KeyPartitioner, m.Key, int32(len(t.Partitions)))
	return m, partition, err
}

func planPublishToTopic(ctx context.Context, b Broker, f form) (plan, error) {
	m, partition, err := f.record(ctx, whole(b))
	if err != nil {
		return plan{}, err
	}
	p := planShowingMessage(fmt.Sprintf("Appends this record to partition %d of topic %s.", partition, f["topic"]), m)
	number := strconv.Itoa(int(partition))
	if m.Key == nil { // the partition was chosen at random
		p.Pins = form{"partition": number}
	}
	words := slices.Concat([]string{"produce", "--partition", number}, messageFlags(f, m))
	if m.Value == nil {
		words = append(words, "--empty-as-null")
		p.Notes = []string{"In a compacted topic, a null value deletes the key's earlier records."}
	}
	if len(m.Key) > 0 && f["partition"] == "" {
		p.Notes = append(p.Notes, keyPlacementNotes(ctx, b, f["topic"], m.Key)...)
	}
	p.Command = command(append(words, "--", topicname.Shown(f["topic"]))...)
	p.Notes = append(p.Notes, "The command reads the value from standard input, and makes a record of each line.")
	return p, requirePermission(ctx, b, api.OpWrite, api.ResourceTopic, f["topic"])
}

func runPublishToTopic(ctx context.Context, b api.Broker, f form) (string, error) {
	m, partition, err := f.record(ctx, b)
	if err != nil {
		return "", err
	}
	builder := record.NewBuilder(record.BuilderOptions{})
	err = builder.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: m.Key, Value: m.Value, Headers: m.Headers})
	if err != nil {
		return "", err
	}
	batch, err := builder.Build()
	if err != nil {
		return "", err
	}
	res, err := b.AppendAnywhere(ctx,
		api.AppendRequest{TopicPartition: api.TopicPartition{Topic: f["topic"], Partition: partition}, Batch: batch})
	return link("/records", "topic", f["topic"], "partition", partition, "from", "offset", "at", res.BaseOffset), err
}

func planPublishToQueue(ctx context.Context, b Broker, f form) (plan, error) {
	m, err := f.message()
	if err != nil {
		return plan{}, err
	}
	if err := requirePermission(ctx, b, api.OpWrite, api.ResourceTopic, f["queue"]); err != nil {
		return plan{}, err
	}
	_, err = b.DescribeQueue(ctx, f["queue"])
	p := planShowingMessage("Sends this message to queue "+f["queue"]+". A worker will process it.", m)
	p.Command = commandLine(slices.Concat([]string{"flotilla", "queue", "send"}, messageFlags(f, m),
		[]string{"--", topicname.Shown(f["queue"]), shownValue(m)})...)
	return p, err
}

func runPublishToQueue(ctx context.Context, b api.Broker, f form) (string, error) {
	m, err := f.message()
	if err != nil {
		return "", err
	}
	sent, err := b.SendMessages(ctx, f["queue"], []api.Message{m})
	if err != nil {
		return "", err
	}
	return link("/queue", "name", f["queue"]), sent[0].Err
}

// routedMessage is message for an exchange or an MQTT topic.
func (f form) routedMessage() (api.Message, error) {
	if len(f["value"])+len(f["headers"]) > routedBytesMax {
		return api.Message{}, api.Errorf(api.CodeInvalidRequest, "a test message may have %d bytes", routedBytesMax)
	}
	return f.message()
}

func (f form) amqpMessage() (parts api.Message, m *mq.Message, err error) {
	if parts, err = f.routedMessage(); err != nil {
		return parts, nil, err
	}
	m = &mq.Message{Exchange: f["exchange"], RoutingKey: f["routing-key"], Body: parts.Value,
		Properties: mq.Properties{DeliveryMode: mq.Persistent, Headers: mq.Table{}}}
	longest := max(len(m.Exchange), len(m.RoutingKey), len(f["vhost"]))
	for _, h := range parts.Headers {
		if h.Key == "CC" || h.Key == "BCC" {
			return parts, nil, api.Errorf(api.CodeInvalidRequest,
				"the header %s must be an array, which a test message cannot have", h.Key)
		}
		m.Headers[h.Key] = string(h.Value)
		longest = max(longest, len(h.Key))
	}
	if longest > mq.MaxName || len(f["headers"]) > amqpHeaderBytesMax {
		err = api.Errorf(api.CodeInvalidRequest, "a name or a routing key may have %d bytes, and all headers %d",
			mq.MaxName, amqpHeaderBytesMax)
	}
	return parts, m, err
}

// amqpHeaderBytesMax keeps the headers within a frame that every AMQP client accepts.
const amqpHeaderBytesMax = 2 << 10

func planPublishToExchange(ctx context.Context, b Broker, f form) (plan, error) {
	parts, m, err := f.amqpMessage()
	if err != nil {
		return plan{}, err
	}
	vhost, exchange := cmp.Or(f["vhost"], mq.DefaultVHost), cmp.Or(m.Exchange, "amq.default")
	p := planShowingMessage(fmt.Sprintf("Publishes this message to exchange %s of virtual host %s, "+
		"with the routing key %q.", exchange, vhost, m.RoutingKey), parts)
	p.Notes = []string{"The action fails if no queue gets the message."}
	words := []string{"rabbitmqadmin", "--vhost", vhost, "publish", "exchange=" + exchange, "routing_key=" + m.RoutingKey,
		"payload=" + shownValue(parts)}
	properties, err := json.Marshal(map[string]any{"delivery_mode": mq.Persistent, "headers": m.Headers})
	if err != nil {
		return plan{}, err
	}
	p.Command = commandLine(append(words, "properties="+string(properties))...)
	return p, requireAllowed(ctx, b,
		decisions.Request{Operation: decisions.AMQPPublish, VHost: vhost, Name: m.Exchange, RoutingKey: m.RoutingKey})
}

func runPublishToExchange(ctx context.Context, b api.Broker, f form) (string, error) {
	_, m, err := f.amqpMessage()
	if err != nil {
		return "", err
	}
	routed, err := mqadmin.Admin{Broker: b}.Publish(ctx, cmp.Or(f["vhost"], mq.DefaultVHost), m)
	if err == nil && !routed {
		err = api.Errorf(api.CodeInvalidRequest, "the exchange has routed the message to no queue, so it was dropped")
	}
	return doneLink("publish-exchange", "exchange", f["exchange"], "vhost", f["vhost"], "routing-key",
		f["routing-key"]), asRequestError(err)
}

func (f form) mqttMessage() (parts api.Message, m *mqtt.Message, err error) {
	if parts, err = f.routedMessage(); err != nil {
		return parts, nil, err
	}
	m = &mqtt.Message{Topic: f["topic"], Payload: parts.Value, QoS: 1, Retain: f.isChecked("retain")}
	if len(m.Topic) > mqtt.MaxFilter || !filter.ValidTopic(m.Topic) {
		return parts, nil, api.Errorf(api.CodeInvalidRequest, "an MQTT topic has 1 to %d bytes, and no + or #",
			mqtt.MaxFilter)
	}
	headers := f["headers"]
	if len(headers) > math.MaxUint16 || !utf8.ValidString(headers) || strings.Contains(headers, "\x00") {
		return parts, nil, api.Errorf(api.CodeInvalidRequest, "user properties are text of at most %d bytes",
			math.MaxUint16)
	}
	for _, h := range parts.Headers {
		m.Properties = append(m.Properties, mqtt.Property{Name: h.Key, Value: string(h.Value)})
	}
	return parts, m, nil
}

func planPublishToMQTT(ctx context.Context, b Broker, f form) (plan, error) {
	parts, m, err := f.mqttMessage()
	if err != nil {
		return plan{}, err
	}
	p := planShowingMessage("Publishes this message to the MQTT topic "+m.Topic+".", parts)
	words := []string{"mosquitto_pub", "-V", "5", "-q", "1", "-t", m.Topic, "-m", shownValue(parts)}
	for _, property := range m.Properties {
		words = append(words, "-D", "publish", "user-property", property.Name, property.Value)
	}
	if m.Retain {
		words = append(words, "-r")
		p.Notes = []string{"It replaces the topic's retained message. An empty value deletes that message."}
	}
	p.Command = commandLine(words...)
	return p, requireAllowed(ctx, b, decisions.Request{Operation: decisions.MQTTPublish, Name: m.Topic})
}

func runPublishToMQTT(ctx context.Context, b api.Broker, f form) (string, error) {
	_, m, err := f.mqttMessage()
	if err != nil {
		return "", err
	}
	session, err := mqtt.Connect(ctx, b, mqtt.ConnectRequest{ClientID: "console-" + rand.Text(), CleanStart: true,
		Wake: func() {}, Yield: func() {}})
	if err != nil {
		return "", err
	}
	defer session.Close(mqtt.Disconnect{DiscardWill: true})
	stored := make(chan error, 1)
	session.Publish(m, 1, func(err error) { stored <- err })
	select {
	case err = <-stored:
	case <-ctx.Done():
		err = api.Errorf(api.CodeRequestTimedOut, "the message was not confirmed in time, and may still be stored")
	}
	return doneLink("publish-mqtt", "topic", f["topic"]), asRequestError(err)
}

// asRequestError gives a refusal of AMQP or MQTT the code of a bad request.
func asRequestError(err error) error {
	if mq.RefusalOf(err) != 0 || errors.Is(err, mqtt.ErrReserved) || errors.Is(err, mqtt.ErrQueueRefused) {
		return api.Errorf(api.CodeInvalidRequest, "%w", err)
	}
	return err
}
