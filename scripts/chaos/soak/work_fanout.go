package main

import (
	"context"
	"fmt"
	"time"

	"cloud.google.com/go/pubsub/v2"
	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func init() { register("fanout", fanOut) }

const (
	fanOutTopicID = "alerts"
	fanOutTopic   = "projects/" + pubsubProject + "/topics/" + fanOutTopicID
	fanOutUsers   = 100
)

// fanOut gives each user a filtered subscription to one topic. Three users get messages, by streaming pull and push.
// The others must stay empty, while further subscriptions come and go.
func fanOut(ctx context.Context, w *workload) error {
	c, err := newPubSubClient(ctx, w)
	if err != nil {
		return err
	}
	err = createResource(ctx, func(ctx context.Context) (any, error) {
		return c.TopicAdminClient.CreateTopic(ctx, &pb.Topic{Name: fanOutTopic})
	})
	if err != nil {
		return err
	}
	ledgers := []*ledger{w.ledger(), w.ledger(), w.ledger()}
	for user := range fanOutUsers {
		s := userSubscription(user)
		if user == 0 {
			s.PushConfig = &pb.PushConfig{PushEndpoint: pushEndpoint(ledgers[0].reader("push"))}
		}
		err := createResource(ctx, func(ctx context.Context) (any, error) {
			return c.SubscriptionAdminClient.CreateSubscription(ctx, s)
		})
		if err != nil {
			return err
		}
		if user > 0 && user < len(ledgers) {
			streamingPull(ledgers[user].reader(fmt.Sprint("stream ", user)), c.Subscriber(s.Name))
		}
		w.atEnd(empty(w.client.Subscription(fanOutTopicID, fmt.Sprint("user-", user))))
	}
	publishToUsers(w, c, ledgers)
	churnSubscriptions(w, c)
	return nil
}

func userSubscription(user int) *pb.Subscription {
	return &pb.Subscription{Name: fmt.Sprintf("projects/%s/subscriptions/user-%d", pubsubProject, user),
		Topic: fanOutTopic, Filter: fmt.Sprintf(`attributes.user = "%d"`, user)}
}

func publishToUsers(w *workload, c *pubsub.Client, ledgers []*ledger) {
	w.send(125*time.Millisecond, func(n int) error {
		user := n % len(ledgers)
		body, acknowledged := ledgers[user].next(fmt.Sprint("user-", user), 0)
		req := &pb.PublishRequest{Topic: fanOutTopic,
			Messages: []*pb.PubsubMessage{{Data: []byte(body), Attributes: map[string]string{"user": fmt.Sprint(user)}}}}
		return w.retry(func(ctx context.Context) error {
			_, err := c.TopicAdminClient.Publish(ctx, req)
			if err == nil {
				acknowledged()
			}
			return err
		})
	})
}

func churnSubscriptions(w *workload, c *pubsub.Client) {
	w.send(time.Second, func(n int) error {
		s := userSubscription(fanOutUsers + n)
		return w.retry(func(ctx context.Context) error {
			_, err := c.SubscriptionAdminClient.CreateSubscription(ctx, s)
			if err == nil || status.Code(err) == codes.AlreadyExists {
				err = c.SubscriptionAdminClient.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: s.Name})
			}
			if status.Code(err) == codes.NotFound {
				return nil // the SDK has repeated a deletion
			}
			return err
		})
	})
}
