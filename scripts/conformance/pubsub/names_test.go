package conformance

import (
	"errors"
	"maps"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// TestNames covers similar topic names, an attribute with the broker's prefix, and a reused subscription name.
func TestNames(t *testing.T) {
	c, ctx := start(t), t.Context()
	client, err := pubsub.NewClient(ctx, project)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	g, admin := &goClient{c, client}, client.SubscriptionAdminClient
	dot, underscore := g.topic(ctx, t, "a.b"), g.topic(ctx, t, "a_b")
	name := g.subscribe(ctx, t, "a_b", "reused", &pb.Subscription{}).String()

	pulled := make(chan error, 1)
	go func() {
		out, err := admin.Pull(ctx, &pb.PullRequest{Subscription: name, MaxMessages: 10})
		if len(out.GetReceivedMessages()) > 0 {
			err = errors.New("the pull took a message of the new subscription")
		}
		pulled <- err
	}()
	select {
	case err := <-pulled:
		t.Fatalf("the pull did not wait: %v", err)
	case <-time.After(300 * time.Millisecond):
	}
	if err := admin.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: name}); err != nil {
		t.Fatal(err)
	}
	g.subscribe(ctx, t, "a_b", "reused", &pb.Subscription{})
	for _, topic := range []*pubsub.Publisher{dot, underscore} {
		m := &pubsub.Message{Attributes: map[string]string{"flotilla-tenant": topic.ID()}}
		if _, err := topic.Publish(ctx, m).Get(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if err := <-pulled; err != nil && status.Code(err) != codes.NotFound {
		t.Fatal(err)
	}
	out, err := admin.Pull(ctx, &pb.PullRequest{Subscription: name, MaxMessages: 10})
	if got := out.GetReceivedMessages(); len(got) != 1 ||
		!maps.Equal(got[0].GetMessage().GetAttributes(), map[string]string{"flotilla-tenant": "a_b"}) {
		t.Errorf("%v, %v", got, err)
	}
}
