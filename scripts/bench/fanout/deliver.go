package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/flotilla-log/flotilla/scripts/measure"
)

// arrival is a message at the receiver of a user's subscription. Its body is USER/NUMBER.
type arrival struct{ user, body string }

func (b *bench) arrive(ctx context.Context, user string, body []byte) {
	select {
	case b.arrivals <- arrival{user, string(body)}:
	case <-ctx.Done():
	}
}

// stream receives until ctx ends. After an error it goes to the next broker.
func (b *bench) stream(ctx context.Context, user int) {
	for conn := user; ctx.Err() == nil; conn++ {
		s, err := b.subscriber(conn).StreamingPull(ctx)
		req := &pb.StreamingPullRequest{Subscription: subscriptionName(wide, user), StreamAckDeadlineSeconds: 10}
		for err == nil && s.Send(req) == nil {
			var resp *pb.StreamingPullResponse
			resp, err = s.Recv()
			req = &pb.StreamingPullRequest{}
			for _, m := range resp.GetReceivedMessages() {
				b.arrive(ctx, fmt.Sprint(user), m.Message.Data)
				req.AckIds = append(req.AckIds, m.AckId)
			}
		}
		_ = measure.Pause(ctx, 100*time.Millisecond)
	}
}

func (b *bench) startReceivers(ctx context.Context) error {
	if !b.push {
		for user := range b.receivers {
			go b.stream(ctx, user)
		}
		return nil
	}
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			b.arrive(ctx, r.URL.Path[1:], body)
		}
	}))
	context.AfterFunc(ctx, endpoint.Close)
	return inParallel(ctx, 0, b.receivers, func(user int) error {
		_, err := b.subscriber(user).ModifyPushConfig(ctx, &pb.ModifyPushConfigRequest{
			Subscription: subscriptionName(wide, user),
			PushConfig: &pb.PushConfig{PushEndpoint: fmt.Sprint(endpoint.URL, "/", user),
				Wrapper: &pb.PushConfig_NoWrapper_{NoWrapper: &pb.PushConfig_NoWrapper{}}},
		})
		return err
	})
}

// roundTrip publishes one message for a user through a broker, and waits until it arrives.
func (b *bench) roundTrip(ctx context.Context, broker, user int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	b.sent++
	body := fmt.Sprint(user, "/", b.sent)
	req := &pb.PublishRequest{Topic: topicName(wide),
		Messages: []*pb.PubsubMessage{{Data: []byte(body), Attributes: map[string]string{"user": fmt.Sprint(user)}}}}
	for {
		if _, err := pb.NewPublisherClient(b.conns[broker%brokers]).Publish(ctx, req); err == nil {
			break
		} else if measure.Pause(ctx, 10*time.Millisecond) != nil {
			return err
		}
	}
	for {
		select {
		case a := <-b.arrivals:
			if !strings.HasPrefix(a.body, a.user+"/") {
				return fmt.Errorf("user %s got message %q", a.user, a.body)
			} else if a.body == body {
				return nil
			}
		case <-ctx.Done():
			return fmt.Errorf("message %s did not arrive: %w", body, ctx.Err())
		}
	}
}

func (b *bench) deliver(ctx context.Context) error {
	if err := errors.Join(b.startReceivers(ctx), b.idle(ctx, "idle-receivers")); err != nil {
		return err
	}
	return b.profiled(ctx, "deliver", func() error {
		return latency(fmt.Sprintf("publish to one of %d receivers", b.receivers),
			func(i int) error { return b.roundTrip(ctx, i/brokers, i*7919%b.receivers) })
	})
}

// failover kills the leader of the first partition, and later starts it again.
func (b *bench) failover(ctx context.Context) error {
	m, err := b.client.Metadata(ctx, wide)
	if err != nil {
		return err
	}
	leader, began := int(m.Topics[0].Partitions[0].Leader)-1, time.Now()
	b.cluster.Kill(leader)
	for i := range 10 {
		if err := b.roundTrip(ctx, leader+1, i*7919%b.receivers); err != nil {
			return err
		}
	}
	fmt.Printf("from killing the leader to ten deliveries: %v\n", time.Since(began).Round(time.Millisecond))
	began = time.Now()
	if err := b.cluster.Start(ctx, leader); err != nil {
		return err
	}
	fmt.Printf("restart: %v\n", time.Since(began).Round(time.Millisecond))
	return b.roundTrip(ctx, leader, 0)
}
