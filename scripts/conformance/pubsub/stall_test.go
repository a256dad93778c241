package conformance

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
)

// backlog: acks restore a stream's flow control, whichever broker they reach. Otherwise the stream would wait for a
// deadline after each window of messages.
func (g *goClient) backlog(ctx context.Context, t *testing.T) {
	const total = 50_000
	topic := g.topic(ctx, t, "backlog")
	sub := g.subscribe(ctx, t, "backlog", "backlog", &pb.Subscription{})
	for i := range total {
		topic.Publish(ctx, &pubsub.Message{Data: fmt.Append(nil, i)})
	}
	topic.Flush()
	ctx, done := context.WithTimeout(ctx, 45*time.Second)
	defer done()
	var mu sync.Mutex
	got, began := map[string]bool{}, time.Now()
	err := sub.Receive(ctx, func(_ context.Context, m *pubsub.Message) {
		m.Ack()
		mu.Lock()
		defer mu.Unlock()
		if got[string(m.Data)] = true; len(got) == total {
			done()
		}
	})
	if err != nil || len(got) != total {
		t.Errorf("%d of %d messages, %v", len(got), total, err)
	}
	t.Logf("%d messages in %v", len(got), time.Since(began))
}

// emptyPull: a Pull that finds nothing returns before the client's deadline.
func (g *goClient) emptyPull(ctx context.Context, t *testing.T) {
	g.topic(ctx, t, "empty")
	sub := g.subscribe(ctx, t, "empty", "empty", &pb.Subscription{})
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	resp, err := g.SubscriptionAdminClient.Pull(ctx, &pb.PullRequest{Subscription: sub.String(), MaxMessages: 1})
	if err != nil || len(resp.GetReceivedMessages()) > 0 {
		t.Errorf("got %v, %v; want an empty response", resp, err)
	}
}
