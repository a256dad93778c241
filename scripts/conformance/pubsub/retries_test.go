package conformance

import (
	"context"
	"maps"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
)

// retried is a subscription with one message and a dead-letter topic.
type retried struct {
	*goClient
	sub, dead *pb.Subscription
}

func TestRetries(t *testing.T) {
	c := start(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	client, err := pubsub.NewClient(ctx, project)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for name, test := range map[string]func(*retried, context.Context, *testing.T){
		"backoff": (*retried).backoff, "attributes": (*retried).attributes, "deleted-target": (*retried).deletedTarget,
	} {
		t.Run(name, func(t *testing.T) {
			r := &retried{goClient: &goClient{c, client}, dead: &pb.Subscription{}}
			topic, dead := r.topic(ctx, t, name), r.topic(ctx, t, name+"-dead")
			r.sub = &pb.Subscription{DeadLetterPolicy: &pb.DeadLetterPolicy{DeadLetterTopic: dead.String()}}
			r.subscribe(ctx, t, name, name, r.sub)
			r.subscribe(ctx, t, dead.ID(), dead.ID(), r.dead)
			topic.EnableMessageOrdering = true
			m := &pubsub.Message{Data: []byte("job"), OrderingKey: "k", Attributes: map[string]string{"a": "b"}}
			if _, err := topic.Publish(ctx, m).Get(ctx); err != nil {
				t.Fatal(err)
			}
			test(r, ctx, t)
		})
	}
}

func (r *retried) backoff(ctx context.Context, t *testing.T) {
	r.sub.RetryPolicy = &pb.RetryPolicy{MinimumBackoff: durationpb.New(2 * time.Second)}
	r.update(ctx, t, "retry_policy")
	began := time.Now()
	r.pullFor(ctx, t, r.sub, 1)
	m := r.pullFor(ctx, t, r.sub, 600)
	if took := time.Since(began); took < 3*time.Second-time.Millisecond || m.GetDeliveryAttempt() != 2 {
		t.Errorf("attempt %d came after %v; the deadline is 1 s and the backoff 2 s", m.GetDeliveryAttempt(), took)
	}
}

func (r *retried) attributes(ctx context.Context, t *testing.T) {
	var published time.Time
	for range 5 {
		published = r.pullFor(ctx, t, r.sub, 0).GetMessage().GetPublishTime().AsTime()
	}
	const source = "CloudPubSubDeadLetterSource"
	want := map[string]string{"a": "b", source + "DeliveryCount": "5", source + "Subscription": "attributes",
		source + "SubscriptionProject": project,
		source + "TopicPublishTime":    published.Format("2006-01-02T15:04:05.000") + "+00:00"}
	got := r.pullFor(ctx, t, r.dead, 600)
	if m := got.GetMessage(); !maps.Equal(m.GetAttributes(), want) || string(m.GetData()) != "job" ||
		m.GetOrderingKey() != "k" || !m.GetPublishTime().AsTime().After(published) || got.GetDeliveryAttempt() != 0 {
		t.Errorf("got %v, want the attributes %v", got, want)
	}
}

func (r *retried) deletedTarget(ctx context.Context, t *testing.T) {
	if err := r.TopicAdminClient.DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: r.dead.GetTopic()}); err != nil {
		t.Fatal(err)
	}
	r.sub.AckDeadlineSeconds = 77
	if got := r.update(ctx, t, "ack_deadline_seconds"); got.GetAckDeadlineSeconds() != 77 ||
		!strings.HasSuffix(got.GetDeadLetterPolicy().GetDeadLetterTopic(), "/deleted-target-dead") {
		t.Errorf("the subscription is %v", got)
	}
	for n := range int32(7) {
		if got := r.pullFor(ctx, t, r.sub, 0).GetDeliveryAttempt(); got != n+1 {
			t.Errorf("attempt %d, want %d", got, n+1)
		}
	}
}

func (r *retried) update(ctx context.Context, t *testing.T, field string) *pb.Subscription {
	t.Helper()
	got, err := r.SubscriptionAdminClient.UpdateSubscription(ctx,
		&pb.UpdateSubscriptionRequest{Subscription: r.sub, UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{field}}})
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// pullFor waits for a message, and sets its ack deadline.
func (r *retried) pullFor(ctx context.Context, t *testing.T, s *pb.Subscription, seconds int32) *pb.ReceivedMessage {
	t.Helper()
	var got []*pb.ReceivedMessage
	for len(got) == 0 {
		out, err := r.SubscriptionAdminClient.Pull(ctx, &pb.PullRequest{Subscription: s.GetName(), MaxMessages: 1})
		if err != nil {
			t.Fatal(err)
		}
		got = out.GetReceivedMessages()
	}
	err := r.SubscriptionAdminClient.ModifyAckDeadline(ctx, &pb.ModifyAckDeadlineRequest{Subscription: s.GetName(),
		AckIds: []string{got[0].GetAckId()}, AckDeadlineSeconds: seconds})
	if err != nil {
		t.Fatal(err)
	}
	return got[0]
}
