package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

const (
	// users is more than the calls that a broker serves for its peers at a time, and more than a listing.PageSize.
	users  = 300
	alerts = "projects/p/topics/alerts"
)

func subscriptionOf(user int) string { return fmt.Sprintf("projects/p/subscriptions/user-%03d", user) }

// fanOut is a client of a broker that does not lead the topic.
type fanOut struct {
	pb.PublisherClient
	pb.SubscriberClient
	ctx     context.Context
	cluster *brokertest.Cluster
	streams [users]pb.Subscriber_StreamingPullClient
}

func TestFanOut(t *testing.T) {
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.PubSubAddr, cfg.KafkaAddr = "127.0.0.1:0", "127.0.0.1:0"
	}})
	c.CreateTopic("alerts", 1, 3)
	c.AwaitPreferred("alerts")
	leader := c.Leader("alerts", 0)
	conn, err := grpc.NewClient(c.Broker(leader%3+1).PubSubAddr(),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	f := &fanOut{PublisherClient: pb.NewPublisherClient(conn), SubscriberClient: pb.NewSubscriberClient(conn), ctx: ctx,
		cluster: c}
	var g errgroup.Group
	g.SetLimit(32)
	for user := range users {
		g.Go(func() error { return f.subscribe(user) })
	}
	must(t, g.Wait())
	t.Run("pages of subscriptions", f.subscriptionPages)
	t.Run("pages of partitions", f.partitionPages)
	t.Run("each stream gets its message", func(t *testing.T) { f.deliverToAll(t, "first") })
	t.Run("push", f.push)
	c.Stop(leader)
	t.Run("streams follow a new leader", func(t *testing.T) { f.deliverToAll(t, "second") })
	t.Run("a deletion ends the stream", func(t *testing.T) {
		_, err := f.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: subscriptionOf(7)})
		must(t, err)
		for err == nil {
			_, err = f.streams[7].Recv()
		}
		if status.Code(err) != codes.NotFound {
			t.Fatal(err)
		}
	})
}

func (f *fanOut) subscribe(user int) error {
	_, err := f.CreateSubscription(f.ctx, &pb.Subscription{Name: subscriptionOf(user), Topic: alerts,
		Filter: fmt.Sprintf(`attributes.user = "%d"`, user)})
	if err == nil {
		f.streams[user], err = f.StreamingPull(f.ctx)
	}
	if err != nil {
		return err
	}
	return f.streams[user].Send(
		&pb.StreamingPullRequest{Subscription: subscriptionOf(user), StreamAckDeadlineSeconds: 600})
}

func (f *fanOut) deliverToAll(t *testing.T, text string) {
	req := &pb.PublishRequest{Topic: alerts}
	for user := range users {
		req.Messages = append(req.Messages, &pb.PubsubMessage{Data: fmt.Append(nil, text, user),
			Attributes: map[string]string{"user": fmt.Sprint(user)}})
	}
	_, err := f.Publish(f.ctx, req)
	must(t, err)
	for user, s := range f.streams {
		resp, err := s.Recv()
		must(t, err)
		if got := resp.ReceivedMessages; len(got) != 1 || string(got[0].Message.Data) != fmt.Sprint(text, user) {
			t.Fatalf("user %d got %v", user, got)
		}
	}
}

func (f *fanOut) subscriptionPages(t *testing.T) {
	_, err := f.CreateSnapshot(f.ctx,
		&pb.CreateSnapshotRequest{Name: "projects/p/snapshots/saved", Subscription: subscriptionOf(0)})
	must(t, err)
	var want []string
	for user := range users {
		want = append(want, subscriptionOf(user))
	}
	for _, size := range []int32{70, 100, 255, 256, 1000} {
		all := &pb.ListSubscriptionsRequest{Project: "projects/p", PageSize: size}
		ofTopic := &pb.ListTopicSubscriptionsRequest{Topic: alerts, PageSize: size}
		for chunk := range slices.Chunk(want, int(size)) {
			described, err := f.ListSubscriptions(f.ctx, all)
			must(t, err)
			named, err := f.ListTopicSubscriptions(f.ctx, ofTopic)
			must(t, err)
			if !slices.Equal(named.Subscriptions, chunk) || !slices.EqualFunc(described.Subscriptions, chunk,
				func(s *pb.Subscription, name string) bool { return s.Name == name }) {
				t.Fatalf("size %d, from %s: got %v and %v", size, chunk[0], named, described)
			}
			all.PageToken, ofTopic.PageToken = described.NextPageToken, named.NextPageToken
		}
		if rest := all.PageToken + ofTopic.PageToken; rest != "" {
			t.Errorf("size %d: the last page has the token %q", size, rest)
		}
	}
}

func (f *fanOut) partitionPages(t *testing.T) {
	f.cluster.CreateTopic("b", 3, 1)
	f.cluster.CreateTopic("c", 1, 1)
	kafka, err := kgo.NewClient(kgo.SeedBrokers(f.cluster.Broker(1).Addr("kafka")))
	must(t, err)
	defer kafka.Close()
	for size := 1; size <= 6; size++ {
		req := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: int32(size)}
		for want := range slices.Chunk([]string{"alerts0", "b0", "b1", "b2", "c0"}, size) {
			resp, err := req.RequestWith(f.ctx, kafka)
			must(t, err)
			var got []string
			for _, topic := range resp.Topics {
				for _, p := range topic.Partitions {
					got = append(got, fmt.Sprint(*topic.Topic, p.Partition))
				}
			}
			if !slices.Equal(got, want) || (resp.NextCursor == nil) != slices.Contains(want, "c0") {
				t.Fatalf("size %d: got %v and cursor %v, want %v", size, got, resp.NextCursor, want)
			}
			req.Cursor = (*kmsg.DescribeTopicPartitionsRequestCursor)(resp.NextCursor)
		}
	}
}

func (f *fanOut) push(t *testing.T) {
	bodies := make(chan []byte, 10)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- body
	}))
	defer endpoint.Close()
	_, err := f.CreateSubscription(f.ctx, &pb.Subscription{Name: subscriptionOf(users), Topic: alerts,
		Filter: "NOT attributes:user", PushConfig: &pb.PushConfig{PushEndpoint: endpoint.URL,
			Wrapper: &pb.PushConfig_NoWrapper_{NoWrapper: &pb.PushConfig_NoWrapper{}}}})
	must(t, err)
	_, err = f.Publish(f.ctx, &pb.PublishRequest{Topic: alerts, Messages: []*pb.PubsubMessage{{Data: []byte("hi")}}})
	must(t, err)
	select {
	case body := <-bodies:
		if string(body) != "hi" {
			t.Errorf("pushed %q", body)
		}
	case <-f.ctx.Done():
		t.Error("nothing was pushed")
	}
}
