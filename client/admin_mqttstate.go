package client

import (
	"context"
	"iter"
	"time"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// MQTTSessionDetails describes one MQTT session.
type MQTTSessionDetails struct {
	MQTTSession
	// Filters are the first 1,000 stored subscriptions, sorted by filter.
	Filters []MQTTSubscription
	// Will is nil if the session has none.
	Will *MQTTWill
	// Mirror names the mirror that the session follows, or is empty.
	Mirror string
	// Backlogs has up to 20 topics that the session reads outside shared subscriptions. MoreTopics says that it may read
	// others, which are beyond that limit or hidden from the caller.
	Backlogs   []MQTTBacklog
	MoreTopics bool
}

// MQTTSubscription is a topic filter and its options.
type MQTTSubscription struct {
	Filter            string `json:"filter"`
	QoS               int    `json:"qos"`
	NoLocal           bool   `json:"noLocal"`
	RetainAsPublished bool   `json:"retainAsPublished"`
}

// MQTTWill describes a will, without its payload.
type MQTTWill struct {
	Topic        string `json:"topic"`
	QoS          int    `json:"qos"`
	Retain       bool   `json:"retain"`
	DelayMs      int64  `json:"delayMs"`
	PayloadBytes int64  `json:"payloadBytes"`
}

// MQTTBacklog is what a session has not acknowledged of one topic. A figure is -1 if it is unknown.
type MQTTBacklog struct {
	Topic    string `json:"topic"`
	Messages int64  `json:"messages"`
	InFlight int64  `json:"inFlight"`
	AgeMs    int64  `json:"ageMs"`
}

// DescribeMQTTSession describes a session of the caller's tenant. The error is CodeUnknownGroup if there is none.
func (a *Admin) DescribeMQTTSession(ctx context.Context, clientID string) (MQTTSessionDetails, error) {
	r, err := admin(ctx, a, "DescribeMQTTSession", &pb.DescribeMQTTSessionRequest{ClientId: clientID},
		func(cn *conn, ctx context.Context, q *pb.DescribeMQTTSessionRequest) (*pb.DescribeMQTTSessionResponse, error) {
			return pb.NewMQTTClient(cn.cc).DescribeMQTTSession(ctx, q)
		})
	if err != nil {
		return MQTTSessionDetails{}, err
	}
	d := MQTTSessionDetails{MQTTSession: mqttSessionFrom(r.Session), Mirror: r.Mirror, MoreTopics: r.MoreTopics}
	for _, s := range r.Subscriptions {
		d.Filters = append(d.Filters, MQTTSubscription{s.Filter, int(s.Qos), s.NoLocal, s.RetainAsPublished})
	}
	if w := r.Will; w != nil {
		d.Will = &MQTTWill{w.Topic, int(w.Qos), w.Retain, 1000 * int64(w.DelaySeconds), w.PayloadBytes}
	}
	for _, b := range r.Backlogs {
		d.Backlogs = append(d.Backlogs, MQTTBacklog{b.Topic, b.Messages, b.InFlight, b.AgeMs})
	}
	return d, nil
}

// MQTTRetainedMessage is the message that a new subscription to its topic gets first.
type MQTTRetainedMessage struct {
	Topic       string
	Payload     []byte
	QoS         int
	ContentType string
	// ClientID is that of the publisher.
	ClientID  string
	Published time.Time
	// Expires is zero if the message does not expire.
	Expires time.Time
}

// MQTTRetained yields the retained messages that match a topic filter and that the caller may read, in the order of
// their topics. It fetches them page by page, and ends after an error.
func (a *Admin) MQTTRetained(ctx context.Context, filter string) iter.Seq2[MQTTRetainedMessage, error] {
	return func(yield func(MQTTRetainedMessage, error) bool) {
		req := &pb.ListMQTTRetainedRequest{Filter: filter}
		for {
			r, err := admin(ctx, a, "ListMQTTRetained", req,
				func(cn *conn, ctx context.Context, q *pb.ListMQTTRetainedRequest) (*pb.ListMQTTRetainedResponse, error) {
					return pb.NewMQTTClient(cn.cc).ListMQTTRetained(ctx, q)
				})
			if err != nil {
				yield(MQTTRetainedMessage{}, err)
				return
			}
			for _, m := range r.Messages {
				if !yield(mqttRetainedFrom(m), nil) {
					return
				}
			}
			if r.NextPageToken == "" {
				return
			}
			req.PageToken = r.NextPageToken
		}
	}
}

func mqttRetainedFrom(m *pb.MQTTRetainedMessage) MQTTRetainedMessage {
	out := MQTTRetainedMessage{Topic: m.Topic, Payload: m.Payload, QoS: int(m.Qos), ContentType: m.ContentType,
		ClientID: m.ClientId, Published: time.UnixMilli(m.PublishedMs)}
	if m.ExpiresMs != 0 {
		out.Expires = time.UnixMilli(m.ExpiresMs)
	}
	return out
}

// DeleteMQTTRetained deletes the retained message of an MQTT topic by publishing an empty one, which the current
// subscribers receive. It returns false if there was none, which may also happen if a lost response made it retry.
func (a *Admin) DeleteMQTTRetained(ctx context.Context, topic string) (deleted bool, _ error) {
	r, err := admin(ctx, a, "DeleteMQTTRetained", &pb.DeleteMQTTRetainedRequest{Topic: topic},
		func(cn *conn, ctx context.Context, q *pb.DeleteMQTTRetainedRequest) (*pb.DeleteMQTTRetainedResponse, error) {
			return pb.NewMQTTClient(cn.cc).DeleteMQTTRetained(ctx, q)
		})
	return r.GetDeleted(), err
}
