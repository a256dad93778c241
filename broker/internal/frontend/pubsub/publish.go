package pubsub

import (
	"cmp"
	"context"
	"encoding/base64"
	"maps"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server/grpcdoor"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Google's limits of a message.
const (
	publishMax        = 1000 // messages of a call
	attributesMax     = 100
	attributeKeyMax   = 256 // bytes
	attributeValueMax = 1024
	orderingKeyMax    = 1024
)

func (p *publisher) Publish(ctx context.Context, req *pb.PublishRequest) (*pb.PublishResponse, error) {
	r, err := parseName(req.GetTopic(), kindTopic)
	if err != nil {
		return nil, err
	}
	if n := len(req.GetMessages()); n == 0 || n > publishMax {
		return nil, invalid("The value for message_count is invalid. You passed %d in the request, but the value must be "+
			"between 1 and %d.", n, publishMax)
	}
	messages := make([]api.Message, len(req.GetMessages()))
	for i, m := range req.GetMessages() {
		if messages[i], err = toMessage(m); err != nil {
			_, noTopic := findTopic(ctx, grpcdoor.BrokerOf(ctx), r) // Google looks at the topic first
			return nil, cmp.Or(noTopic, err)
		}
	}
	sent, err := ops.Send(ctx, grpcdoor.BrokerOf(ctx), r.name, messages, ops.SendOptions{AllValid: true})
	if api.CodeOf(err) == api.CodeUnknownTopicOrPartition && err != nil {
		return nil, notFound(r)
	}
	if err != nil {
		return nil, err
	}
	out := &pb.PublishResponse{MessageIds: make([]string, len(sent))}
	for i, s := range sent {
		if s.Err != nil { // the client publishes all of them again
			return nil, s.Err
		}
		out.MessageIds[i] = messageID(s.Partition, s.Offset)
	}
	return out, nil
}

// messageID is a number, as with Google. It tells a message from all others of its topic: no partition has 2^45
// records.
func messageID(partition int32, offset record.Offset) string {
	return strconv.FormatInt(int64(partition)<<45|int64(offset), 10)
}

// toMessage makes the record of a message: the data is the value, the ordering key is the key, and each attribute is a
// header.
func toMessage(m *pb.PubsubMessage) (out api.Message, err error) {
	switch {
	case len(m.GetData()) == 0 && len(m.GetAttributes()) == 0:
		return out, invalid("One or more messages in the publish request is empty. Each message must contain either " +
			"non-empty data, or at least one attribute.")
	case len(m.GetAttributes()) > attributesMax:
		return out, invalid("A message has %d attributes: the limit is %d.", len(m.GetAttributes()), attributesMax)
	case len(m.GetOrderingKey()) > orderingKeyMax:
		return out, invalid("An ordering key has %d bytes: the limit is %d.", len(m.GetOrderingKey()), orderingKeyMax)
	}
	out.Value = m.GetData()
	if m.GetOrderingKey() != "" {
		out.Key = []byte(m.GetOrderingKey())
	}
	for _, key := range slices.Sorted(maps.Keys(m.GetAttributes())) {
		value := m.GetAttributes()[key]
		if !validAttribute(key, value) {
			return out, invalid("The attribute %q is invalid: a key has 1 to %d bytes and does not begin with goog, and a "+
				"value has up to %d bytes.", clip(key), attributeKeyMax, attributeValueMax)
		}
		if !api.IsDeadLetterHeader(key) { // a dead letter that is sent on is a new message
			out.Headers = append(out.Headers, record.HeaderField{Key: key, Value: []byte(value)})
		}
	}
	return out, nil
}

// tracePrefix begins the attributes by which clients pass traces on.
const tracePrefix = "googclient_"

// deadHeaders begins the headers of dead letters. Clients get them under Google's names.
const deadHeaders = api.DeadHeaders

var deadAttributes = map[string]string{
	deadHeaders + "subscription": "CloudPubSubDeadLetterSourceSubscription",
	deadHeaders + "deliveries":   "CloudPubSubDeadLetterSourceDeliveryCount",
}

// fromDelivery makes the message that a client gets, whoever has written the record.
func fromDelivery(d *api.Delivery) *pb.ReceivedMessage {
	m := &pb.PubsubMessage{
		Data: d.Value, MessageId: messageID(d.Partition, d.Offset),
		PublishTime: timestamppb.New(time.UnixMilli(d.Timestamp)),
	}
	setContent(m, &d.Record)
	return &pb.ReceivedMessage{AckId: toAckID(d.Token), Message: m}
}

// text returns what is no text in base64.
func text(b []byte) string {
	if utf8.Valid(b) {
		return string(b)
	}
	return base64.StdEncoding.EncodeToString(b)
}

// An acknowledgement ID is the token of a delivery.
func toAckID(t api.MessageToken) string { return base64.RawURLEncoding.EncodeToString(t) }

func fromAckID(s string) (api.MessageToken, error) {
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil || len(b) != api.MessageTokenBytes {
		return nil, invalid("Some acknowledgement ids in the request were invalid. This could be because the " +
			"acknowledgement ids have expired or the acknowledgement ids were malformed.")
	}
	return b, nil
}
