// Package routes says where a message would go, for an exchange, an MQTT topic or a plain topic. It joins the previews
// of messaging and MQTT across the bridge between them. It works through the caller's broker, and publishes nothing.
package routes

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/proto/record/keyhash"
)

// headersBytesMax bounds Request.Headers.
const headersBytesMax = 64 << 10

// Kind says what a name is. The values appear in the gRPC API and the CLI, and never change.
type Kind string

// The kinds. A request cannot begin at a Queue.
const (
	Exchange  Kind = "exchange"
	MQTTTopic Kind = "mqtt-topic"
	Topic     Kind = "topic"
	Queue     Kind = "queue"
)

// The values of Hop.Via.
const (
	viaBinding   = "binding"
	viaAlternate = "alternate"
	viaBridge    = "bridge"
)

// AnyPartition stands for a partition that depends on the publisher.
const AnyPartition = -1

// Request describes a message. Fields that do not apply to its kind are ignored.
type Request struct {
	Kind Kind
	Name string
	// Key is the routing key for an exchange, or the record key for a topic.
	Key string
	// VHost and Headers are for an exchange. Headers is a JSON object, or empty.
	VHost, Headers string
}

// Route is where a message would go. It lacks what the caller may not describe.
type Route struct {
	Hops        []Hop
	Targets     []Target
	Subscribers []mqtt.Match
	// Notes are whole sentences.
	Notes []string
}

// Hop is a binding, the step to an alternate exchange, or the bridge between amq.topic and MQTT.
type Hop struct {
	From, Via, Key string
	ToKind         Kind
	To             string
}

// Target is a place that would store the message.
type Target struct {
	// Queue is empty unless an exchange routes the message there. Topic is empty for a volatile queue.
	Queue, Topic string
	Partition    int32
	Delay        time.Duration
}

// Preview routes a message for b's caller.
func Preview(ctx context.Context, b api.Broker, req Request) (r Route, err error) {
	switch req.Kind {
	case Exchange:
		err = r.fromExchange(ctx, b, req)
	case MQTTTopic:
		err = r.fromMQTT(ctx, b, req.Name)
	case Topic:
		err = r.fromTopic(ctx, b, req)
	default:
		err = invalid("name an exchange, an MQTT topic or a topic")
	}
	return r, coded(err)
}

func invalid(format string, args ...any) error {
	return api.Errorf(api.CodeInvalidRequest, format, args...)
}

// coded gives a refusal of messaging a code.
func coded(err error) error {
	switch mq.RefusalOf(err) {
	case 0:
		return err
	case mq.NotFound:
		return api.Errorf(api.CodeUnknownTopicOrPartition, "%v", err)
	}
	return invalid("%v", err)
}

func (r *Route) fromTopic(ctx context.Context, b api.Broker, req Request) error {
	d, err := b.DescribeTopic(ctx, req.Name)
	if err != nil {
		return err
	}
	target := Target{Topic: req.Name}
	switch partitions := int32(len(d.Partitions)); {
	case partitions <= 1:
	case req.Key == "":
		target.Partition = AnyPartition
	default:
		var partitioner string
		for _, t := range b.Metadata([]string{req.Name}).Topics {
			partitioner = t.KeyPartitioner
		}
		target.Partition = keyhash.Partition(partitioner, []byte(req.Key), partitions)
		r.Notes = append(r.Notes, "The broker chooses this partition for the key. Kafka and Pulsar clients choose "+
			"by their own partitioners, and Kinesis by its shards.")
	}
	r.Targets = append(r.Targets, target)
	return nil
}

func (r *Route) fromExchange(ctx context.Context, b api.Broker, req Request) error {
	if len(req.Name) > mq.MaxName || len(req.Key) > mq.MaxName || len(req.Headers) > headersBytesMax {
		return invalid("an exchange and a routing key may have %d bytes each, and the headers %d", mq.MaxName,
			headersBytesMax)
	}
	var headers mqadmin.Table
	if strings.TrimSpace(req.Headers) != "" {
		if err := headers.UnmarshalJSON([]byte(req.Headers)); err != nil {
			return invalid("the headers must be a JSON object: %v", err)
		}
	}
	m := &mq.Message{Exchange: req.Name, RoutingKey: req.Key}
	m.Headers = mq.Table(headers)
	bridged, err := r.addExchange(ctx, b, cmp.Or(req.VHost, mq.DefaultVHost), m)
	if err != nil || !bridged {
		return err
	}
	p, err := previewMQTT(ctx, b, mqtt.PreviewRequest{Name: req.Key, Bridged: true})
	switch {
	case err != nil && ops.IsRefusal(err):
		r.Notes = append(r.Notes, "The message may also reach MQTT. Its route there needs DESCRIBE on the cluster.")
	case err != nil:
		r.Notes = append(r.Notes, "The route through MQTT is unavailable: "+err.Error())
	case p.Name != "":
		r.Hops = append(r.Hops, Hop{From: mq.TopicExchange, Via: viaBridge, ToKind: MQTTTopic, To: p.Name})
		r.addMQTT(&p)
	}
	return nil
}

func (r *Route) fromMQTT(ctx context.Context, b api.Broker, name string) error {
	p, err := previewMQTT(ctx, b, mqtt.PreviewRequest{Name: name})
	if err != nil {
		return err
	}
	r.addMQTT(&p)
	if p.RoutingKey == "" {
		return nil
	}
	r.Hops = append(r.Hops, Hop{From: name, Via: viaBridge, Key: p.RoutingKey, ToKind: Exchange, To: mq.TopicExchange})
	// A message that has crossed the bridge does not cross it again.
	_, err = r.addExchange(ctx, b, mq.DefaultVHost, &mq.Message{Exchange: mq.TopicExchange, RoutingKey: p.RoutingKey})
	if err != nil && ops.IsRefusal(err) {
		r.Hops = nil
	} else if err != nil {
		r.Notes = append(r.Notes, "The route through amq.topic is unavailable: "+err.Error())
	}
	return nil
}

func previewMQTT(ctx context.Context, b api.Broker, req mqtt.PreviewRequest) (mqtt.Preview, error) {
	return ops.Invoke(ctx, b, mqtt.OpPreviewMQTT, mqtt.Previewing.PreviewMQTT, req)
}

func (r *Route) addMQTT(p *mqtt.Preview) {
	if p.Stored.Topic != "" {
		r.Targets = append(r.Targets, Target{Topic: p.Stored.Topic, Partition: p.Stored.Partition})
	}
	r.Subscribers, r.Notes = p.Matches, append(r.Notes, p.Notes...)
}

// addExchange reports whether the message goes on to MQTT.
func (r *Route) addExchange(ctx context.Context, b api.Broker, vhost string, m *mq.Message) (bridged bool, _ error) {
	p, err := ops.Invoke(ctx, b, mq.OpPreviewExchange, mq.Previewing.PreviewExchange,
		mq.PreviewRequest{VHost: vhost, Message: m})
	if err != nil {
		return false, err
	}
	for _, h := range p.Hops {
		hop := Hop{From: h.Source, Via: viaBinding, Key: h.Key, ToKind: Queue, To: h.Destination}
		if h.ToExchange {
			hop.ToKind = Exchange
		}
		if h.Alternate {
			hop.Via = viaAlternate
		}
		r.Hops = append(r.Hops, hop)
	}
	for i := range p.Queues {
		q := &p.Queues[i]
		target := Target{Queue: q.Queue.Name.Name, Topic: q.Queue.Topic, Partition: q.Queue.Partition, Delay: q.Delay}
		if q.AnyPartition || target.Topic == "" {
			target.Partition = AnyPartition
		}
		r.Targets = append(r.Targets, target)
	}
	if p.Cut {
		r.Notes = append(r.Notes, fmt.Sprintf("Only %d bindings and queues are listed.", mq.PreviewedMax))
	}
	return p.Bridged, nil
}
