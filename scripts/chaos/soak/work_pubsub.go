package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"time"

	"cloud.google.com/go/pubsub/v2"
	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	grpccredentials "google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"
)

func init() { register("pubsub", pubSub) }

const (
	pubsubProject = "soak"
	pubsubTopicID = "news"
	pubsubTopic   = "projects/" + pubsubProject + "/topics/" + pubsubTopicID
	ackDeadline   = 10 * time.Second // the shortest that Pub/Sub allows
)

// pubSub publishes with ordering keys to a topic with three subscriptions: streaming pull with ordering, unary pull
// with exactly-once delivery, and push.
func pubSub(ctx context.Context, w *workload) error {
	c, err := newPubSubClient(ctx, w)
	if err != nil {
		return err
	}
	err = createResource(ctx, func(ctx context.Context) (any, error) {
		return c.TopicAdminClient.CreateTopic(ctx, &pb.Topic{Name: pubsubTopic})
	})
	if err != nil {
		return err
	}
	l := w.ledger()
	streaming := &pb.Subscription{EnableMessageOrdering: true}
	unary := &pb.Subscription{EnableExactlyOnceDelivery: true}
	subscriptions := map[string]*pb.Subscription{"streaming": streaming, "unary": unary}
	if w.net == nil { // the endpoint is on loopback, which brokers in namespaces do not share
		subscriptions["push"] = &pb.Subscription{PushConfig: &pb.PushConfig{PushEndpoint: pushEndpoint(l.reader("push"))}}
	}
	for id, s := range subscriptions {
		s.Name, s.Topic = "projects/"+pubsubProject+"/subscriptions/"+id, pubsubTopic
		s.AckDeadlineSeconds = int32(ackDeadline.Seconds())
		err := createResource(ctx, func(ctx context.Context) (any, error) {
			return c.SubscriptionAdminClient.CreateSubscription(ctx, s)
		})
		if err != nil {
			return err
		}
		w.atEnd(empty(w.client.Subscription(pubsubTopicID, id)))
	}
	publish(l, c.Publisher(pubsubTopic))
	streamingPull(l.reader("streaming pull", inOrder), c.Subscriber(streaming.Name))
	unaryPull(l.reader("pull"), c, unary.Name)
	return nil
}

// newPubSubClient spreads calls over three connections to the balancer, so a message is often acknowledged to another
// broker than the one that delivered it. Given a connection, the SDK looks for no credentials or metadata server.
func newPubSubClient(ctx context.Context, w *workload) (*pubsub.Client, error) {
	if err := os.Unsetenv("PUBSUB_EMULATOR_HOST"); err != nil {
		return nil, err
	}
	transport := grpccredentials.NewTLS(w.mutualTLS)
	if w.unsecured() {
		transport = insecure.NewCredentials()
	}
	slots := manual.NewBuilderWithScheme("slots")
	slots.InitialState(resolver.State{Addresses: []resolver.Address{{Addr: "1"}, {Addr: "2"}, {Addr: "3"}}})
	conn, err := grpc.NewClient("slots:///"+w.pubsub.Addr(), grpc.WithResolvers(slots), grpc.WithNoProxy(),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", w.pubsub.Addr())
		}),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`),
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: attemptTimeout,
			Backoff: backoff.Config{BaseDelay: retryPause, Multiplier: 2, MaxDelay: time.Second}}),
		grpc.WithTransportCredentials(transport))
	if err != nil {
		return nil, err
	}
	w.cleanup(func() { _ = conn.Close() })
	return pubsub.NewClient(ctx, pubsubProject, option.WithGRPCConn(conn), option.WithEndpoint(w.pubsub.Addr()),
		option.WithoutAuthentication(), option.WithTelemetryDisabled())
}

func createResource(ctx context.Context, create func(context.Context) (any, error)) error {
	return eventually(ctx, func(ctx context.Context) error {
		if _, err := create(ctx); status.Code(err) != codes.AlreadyExists {
			return err
		}
		return nil // an earlier attempt succeeded
	})
}

func publish(l *ledger, p *pubsub.Publisher) {
	p.EnableMessageOrdering = true
	p.PublishSettings.Timeout = 5 * time.Second // cuts the SDK's backoff short
	l.w.cleanup(p.Stop)
	l.w.send(125*time.Millisecond, func(n int) error {
		key := fmt.Sprint("key-", n%11)
		body, acknowledged := l.next(key, 0)
		return l.w.retry(func(ctx context.Context) error {
			p.ResumePublish(key)
			_, err := p.Publish(ctx, &pubsub.Message{OrderingKey: key, Data: []byte(body)}).Get(ctx)
			if err == nil {
				acknowledged()
			}
			return err
		})
	})
}

func streamingPull(r *reader, s *pubsub.Subscriber) {
	s.ReceiveSettings.MaxDurationPerAckExtension = ackDeadline
	r.w.loop(retryPause, func(int) error {
		return s.Receive(r.w.ctx, func(_ context.Context, m *pubsub.Message) {
			r.received(string(m.Data), m.ID, time.Now())
			m.Ack()
		})
	})
}

func unaryPull(r *reader, c *pubsub.Client, subscription string) {
	r.w.loop(250*time.Millisecond, func(int) error {
		ctx, cancel := context.WithTimeout(r.w.ctx, ackDeadline)
		defer cancel()
		asked := time.Now()
		out, err := c.SubscriptionAdminClient.Pull(ctx, &pb.PullRequest{Subscription: subscription, MaxMessages: 100})
		if err != nil || len(out.ReceivedMessages) == 0 {
			return err
		}
		ack := &pb.AcknowledgeRequest{Subscription: subscription}
		for _, m := range out.ReceivedMessages {
			r.received(string(m.Message.Data), m.Message.MessageId, asked)
			ack.AckIds = append(ack.AckIds, m.AckId)
		}
		if err := c.SubscriptionAdminClient.Acknowledge(ctx, ack); err != nil {
			return err
		}
		for _, m := range out.ReceivedMessages {
			r.settled(m.Message.MessageId)
		}
		return nil
	})
}

// pushEndpoint starts an endpoint on loopback that fails every twentieth request, and returns its URL.
func pushEndpoint(r *reader) string {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(resp http.ResponseWriter, req *http.Request) {
		var push struct {
			Message struct {
				Data      []byte
				MessageID string
			}
		}
		if err := json.NewDecoder(req.Body).Decode(&push); err != nil || requests.Add(1)%20 == 0 {
			r.w.note(err)
			resp.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		r.received(string(push.Message.Data), push.Message.MessageID, time.Now())
	}))
	r.w.cleanup(server.Close)
	return server.URL
}
