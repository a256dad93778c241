package conformance

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
)

func TestAdministration(t *testing.T) {
	start(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	client, err := pubsub.NewClient(ctx, project)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	t.Run("policies and names", func(t *testing.T) { administrator{t, client}.policies(ctx) })
	t.Run("deleted topic", func(t *testing.T) { administrator{t, client}.deletedTopic(ctx) })
}

type administrator struct {
	*testing.T
	*pubsub.Client
}

func (a administrator) ok(_ any, err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

func (a administrator) policies(ctx context.Context) {
	const topic, day = "projects/" + project + "/topics/policies", 24 * time.Hour
	topics, subs := a.TopicAdminClient, a.SubscriptionAdminClient
	a.ok(topics.CreateTopic(ctx, &pb.Topic{Name: topic}))
	sub, err := subs.CreateSubscription(ctx, &pb.Subscription{Topic: topic,
		MessageRetentionDuration: durationpb.New(31 * day),
		ExpirationPolicy:         &pb.ExpirationPolicy{Ttl: durationpb.New(40 * day)}})
	a.ok(sub, err)
	sub, err = subs.GetSubscription(ctx, &pb.GetSubscriptionRequest{Subscription: sub.GetName()})
	if sub.GetMessageRetentionDuration().AsDuration() != 31*day ||
		sub.GetExpirationPolicy().GetTtl().AsDuration() != 40*day {
		a.Fatalf("%v, %v", sub, err)
	}
	if got, err := topics.GetTopic(ctx, &pb.GetTopicRequest{Topic: topic}); err != nil ||
		got.GetMessageRetentionDuration() != nil {
		a.Errorf("the topic has changed: %v, %v", got, err)
	}
	update := &pb.UpdateSubscriptionRequest{Subscription: sub,
		UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"expiration_policy"}}}
	sub.ExpirationPolicy.Ttl = durationpb.New(day - time.Second)
	if _, err := subs.UpdateSubscription(ctx, update); status.Code(err) != codes.InvalidArgument {
		a.Errorf("a TTL below a day: %v", err)
	}
	sub.ExpirationPolicy.Ttl = nil
	if got, err := subs.UpdateSubscription(ctx, update); err != nil || got.GetExpirationPolicy().GetTtl() != nil {
		a.Errorf("removing the TTL: %v, %v", got, err)
	}

	snapshot, err := subs.CreateSnapshot(ctx, &pb.CreateSnapshotRequest{Subscription: sub.GetName()})
	if !strings.HasPrefix(snapshot.GetName(), "projects/"+project+"/snapshots/") {
		a.Fatalf("%v, %v", snapshot, err)
	}
	for _, paths := range [][]string{nil, {"expire_time"}} {
		_, err := subs.UpdateSnapshot(ctx, &pb.UpdateSnapshotRequest{Snapshot: &pb.Snapshot{Name: snapshot.GetName()},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: paths}})
		if status.Code(err) != codes.InvalidArgument {
			a.Errorf("an empty update of %q: %v", paths, err)
		}
	}
	a.ok(subs.Seek(ctx,
		&pb.SeekRequest{Subscription: sub.GetName(), Target: &pb.SeekRequest_Snapshot{Snapshot: snapshot.GetName()}}))
	a.ok(topics.DetachSubscription(ctx, &pb.DetachSubscriptionRequest{Subscription: sub.GetName()}))
	for name, err := range topics.ListTopicSubscriptions(ctx, &pb.ListTopicSubscriptionsRequest{Topic: topic}).All() {
		a.Errorf("still attached: %s, %v", name, err)
	}
}

// deletedTopic deletes and recreates a topic while a subscriber and a push endpoint reject its messages.
func (a administrator) deletedTopic(ctx context.Context) {
	const topic, backlog = "projects/" + project + "/topics/deleted", 3
	topics, subs := a.TopicAdminClient, a.SubscriptionAdminClient
	var recreated atomic.Bool
	var seen sync.Map
	accepted, started := make(chan string, 4*backlog), make(chan struct{})
	accept := func(by, text string) bool {
		if !recreated.Load() {
			return false
		}
		if _, again := seen.LoadOrStore(by+text, nil); !again {
			accepted <- text
		}
		return true
	}
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var text string
		if _, err := fmt.Fscan(r.Body, &text); err != nil || !accept("push", text) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer endpoint.Close()
	publish := func(prefix string) {
		for i := range backlog {
			a.ok(topics.Publish(ctx,
				&pb.PublishRequest{Topic: topic, Messages: []*pb.PubsubMessage{{Data: fmt.Append(nil, prefix, i)}}}))
		}
	}
	a.ok(topics.CreateTopic(ctx, &pb.Topic{Name: topic}))
	a.ok(subs.CreateSubscription(ctx, &pb.Subscription{Topic: topic, PushConfig: &pb.PushConfig{
		PushEndpoint: endpoint.URL, Wrapper: &pb.PushConfig_NoWrapper_{NoWrapper: &pb.PushConfig_NoWrapper{}}}}))
	sub, err := subs.CreateSubscription(ctx, &pb.Subscription{Topic: topic})
	a.ok(sub, err)
	publish("old")

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	begin := sync.OnceFunc(func() { close(started) })
	wg.Go(func() {
		defer begin()
		stop(a.Subscriber(sub.GetName()).Receive(ctx, func(_ context.Context, m *pubsub.Message) {
			if begin(); accept("pull", string(m.Data)) {
				m.Ack()
			} else {
				m.Nack()
			}
		}))
	})
	<-started
	a.ok(nil, topics.DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: topic}))
	if _, err := topics.GetTopic(ctx, &pb.GetTopicRequest{Topic: topic}); status.Code(err) != codes.NotFound {
		a.Errorf("the deleted topic: %v", err)
	}
	a.ok(topics.CreateTopic(ctx, &pb.Topic{Name: topic}))
	publish("new")
	recreated.Store(true)
	for range 2 * backlog {
		select {
		case text := <-accepted:
			if !strings.HasPrefix(text, "old") {
				a.Errorf("received %q", text)
			}
		case <-ctx.Done():
			a.Fatal(context.Cause(ctx))
		}
	}
	got, err := subs.GetSubscription(ctx, &pb.GetSubscriptionRequest{Subscription: sub.GetName()})
	if got.GetTopic() != "_deleted-topic_" {
		a.Errorf("%v, %v", got, err)
	}
}
