package matrix

import (
	"context"
	"errors"
	"fmt"

	pubsub "cloud.google.com/go/pubsub/v2/apiv1"
	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

const pubsubProject = "projects/matrix"

func pubsubStates() []*state {
	return []*state{pubsubSubscription(), pubsubSettings(), pubsubSnapshots(), pubsubSchemas()}
}

// pubsubClients has the names of a topic and of its subscription.
type pubsubClients struct {
	topics              *pubsub.TopicAdminClient
	subscriptions       *pubsub.SubscriptionAdminClient
	schemas             *pubsub.SchemaClient
	topic, subscription string
}

// pubsub gives the SDK a connection, so it looks for no credentials or metadata server.
func (s *session) pubsub(id string) (c pubsubClients, err error) {
	conn, err := grpc.NewClient("passthrough:///"+s.addr("pubsub"), grpc.WithNoProxy(),
		grpc.WithTransportCredentials(credentials.NewTLS(s.certificate)))
	if err != nil {
		return c, err
	}
	s.onClose(conn.Close)
	opts := []option.ClientOption{option.WithGRPCConn(conn), option.WithEndpoint(s.addr("pubsub")),
		option.WithoutAuthentication(), option.WithTelemetryDisabled()}
	c.topic, c.subscription = pubsubProject+"/topics/"+id, pubsubProject+"/subscriptions/"+id
	if c.topics, err = pubsub.NewTopicAdminClient(s.ctx, opts...); err != nil {
		return c, err
	}
	c.topics.CallOptions.Publish = nil // A retry could store a message twice.
	if c.subscriptions, err = pubsub.NewSubscriptionAdminClient(s.ctx, opts...); err != nil {
		return c, err
	}
	c.schemas, err = pubsub.NewSchemaClient(s.ctx, opts...)
	return c, err
}

// withPubSub adapts a step that needs the clients for a topic.
func withPubSub(id string, f func(context.Context, pubsubClients) error) func(*session) error {
	return func(s *session) error {
		c, err := s.pubsub(id)
		if err != nil {
			return err
		}
		return f(s.ctx, c)
	}
}

// create replaces the subscription, because that of a deleted topic stays without one.
func (c pubsubClients) create(ctx context.Context, sub *pb.Subscription) error {
	if _, err := c.topics.CreateTopic(ctx, &pb.Topic{Name: c.topic}); unless("AlreadyExists", err) != nil {
		return err
	}
	err := c.subscriptions.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: c.subscription})
	if unless("NotFound", err) != nil {
		return err
	}
	sub.Name, sub.Topic = c.subscription, c.topic
	_, err = c.subscriptions.CreateSubscription(ctx, sub)
	return unless("AlreadyExists", err) // The library repeats a request whose answer is lost.
}

func (c pubsubClients) publish(ctx context.Context, body string) error {
	_, err := c.topics.Publish(ctx,
		&pb.PublishRequest{Topic: c.topic, Messages: []*pb.PubsubMessage{{Data: []byte(body)}}})
	return err
}

func pubsubSubscription() *state {
	const id = "pubsub-backlog"
	sender := func(s *session) (sendFunc, error) {
		c, err := s.pubsub(id)
		return c.publish, err
	}
	receiver := func(s *session) (receiveFunc, error) {
		c, err := s.pubsub(id)
		if err != nil {
			return nil, err
		}
		streaming, cancel := context.WithCancel(s.ctx)
		s.release(cancel)
		stream, err := c.subscriptions.StreamingPull(streaming)
		if err != nil {
			return nil, err
		}
		err = stream.Send(
			&pb.StreamingPullRequest{Subscription: c.subscription, StreamAckDeadlineSeconds: int32(lockTime.Seconds())})
		return func(ctx context.Context) (bodies []string, _ error) {
			defer context.AfterFunc(ctx, cancel)()
			resp, err := stream.Recv()
			if err != nil || len(resp.ReceivedMessages) == 0 {
				return nil, err
			}
			ack := &pb.AcknowledgeRequest{Subscription: c.subscription}
			for _, m := range resp.ReceivedMessages {
				bodies = append(bodies, string(m.Message.Data))
				ack.AckIds = append(ack.AckIds, m.AckId)
			}
			return bodies, c.subscriptions.Acknowledge(ctx, ack)
		}, err
	}
	return &state{name: "subscription", id: id, backlog: newBacklog(sender, receiver),
		declare: withPubSub(id, func(ctx context.Context, c pubsubClients) error {
			return c.create(ctx, &pb.Subscription{EnableExactlyOnceDelivery: true})
		})}
}

func pubsubSettings() *state {
	const id = "pubsub-settings"
	want := &pb.Subscription{Filter: "attributes:" + unique(), Labels: map[string]string{"owner": unique()},
		AckDeadlineSeconds: 77, RetainAckedMessages: true}
	settings := func(s *pb.Subscription) []any {
		return []any{s.Topic, s.Filter, s.Labels, s.AckDeadlineSeconds, s.RetainAckedMessages}
	}
	return &state{name: "subscription settings", id: id,
		declare: withPubSub(id, func(ctx context.Context, c pubsubClients) error { return c.create(ctx, want) }),
		check: withPubSub(id, func(ctx context.Context, c pubsubClients) error {
			got, err := c.subscriptions.GetSubscription(ctx, &pb.GetSubscriptionRequest{Subscription: c.subscription})
			if err != nil {
				return err
			}
			return expect("settings", settings(got), settings(want))
		})}
}

// pubsubSnapshots takes a snapshot of a backlog. A seek to it must deliver the message again each time.
func pubsubSnapshots() *state {
	const id = "pubsub-snapshots"
	body := unique()
	snapshot := pubsubProject + "/snapshots/" + body
	declare := func(ctx context.Context, c pubsubClients) error {
		if err := c.create(ctx, &pb.Subscription{}); err != nil {
			return err
		}
		if err := c.publish(ctx, body); err != nil {
			return err
		}
		_, err := c.subscriptions.CreateSnapshot(ctx, &pb.CreateSnapshotRequest{Name: snapshot, Subscription: c.subscription})
		if unless("AlreadyExists", err) != nil {
			return err
		}
		return c.pullOne(ctx, body)
	}
	check := func(ctx context.Context, c pubsubClients) error {
		_, err := c.subscriptions.Seek(ctx,
			&pb.SeekRequest{Subscription: c.subscription, Target: &pb.SeekRequest_Snapshot{Snapshot: snapshot}})
		if err != nil {
			return err
		}
		return c.pullOne(ctx, body)
	}
	return &state{name: "snapshots", id: id, declare: withPubSub(id, declare), check: withPubSub(id, check)}
}

// pullOne requires a message with a body, and acknowledges it.
func (c pubsubClients) pullOne(ctx context.Context, body string) (err error) {
	var out *pb.PullResponse
	for len(out.GetReceivedMessages()) == 0 { // A pull may return nothing although there are messages.
		out, err = c.subscriptions.Pull(ctx, &pb.PullRequest{Subscription: c.subscription, MaxMessages: 1})
		if err != nil {
			return fmt.Errorf("pulling: %w", err)
		}
	}
	m := out.ReceivedMessages[0]
	err = c.subscriptions.Acknowledge(ctx, &pb.AcknowledgeRequest{Subscription: c.subscription, AckIds: []string{m.AckId}})
	return errors.Join(err, expect("message", string(m.Message.Data), body))
}

// pubsubSchemas attaches a schema to a topic, which must accept only the messages that match.
func pubsubSchemas() *state {
	const id = "pubsub-schemas"
	field := unique()
	declare := func(ctx context.Context, c pubsubClients) error {
		_, err := c.schemas.CreateSchema(ctx, &pb.CreateSchemaRequest{Parent: pubsubProject, SchemaId: field,
			Schema: &pb.Schema{Type: pb.Schema_AVRO, Definition: avroRecord(field)}})
		if unless("AlreadyExists", err) != nil {
			return err
		}
		_, err = c.topics.CreateTopic(ctx, &pb.Topic{Name: c.topic,
			SchemaSettings: &pb.SchemaSettings{Schema: pubsubProject + "/schemas/" + field, Encoding: pb.Encoding_JSON}})
		return unless("AlreadyExists", err)
	}
	check := func(ctx context.Context, c pubsubClients) error {
		if err := c.publish(ctx, fmt.Sprintf(`{%q: 1}`, field)); err != nil {
			return err
		}
		err := c.publish(ctx, `{"other": 1}`)
		if err == nil {
			return errors.New("the topic has accepted a message that does not match its schema")
		}
		return unless("InvalidArgument", err)
	}
	return &state{name: "topic schemas", id: id, declare: withPubSub(id, declare), check: withPubSub(id, check)}
}
