package access

import (
	"fmt"
	"strings"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/ops/explain"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
)

type lookup func(t *trial, user api.Broker) (ask func() any)

// lookups make the broker look up the topic t.name, which the user has not named. Each returns a request's outcome.
// The group t.own+"-queue" is a subscription to that topic.
var lookups = map[string]lookup{
	"reset of a group": func(t *trial, user api.Broker) func() any {
		req := api.ResetOffsetsRequest{Group: t.own, Kind: api.ResetEarliest, Topics: []string{t.name}}
		t.poll(func() bool { return errorOf(t.broker.ResetOffsets(t.ctx, req)) == nil })
		return t.previewReset(user, t.own)
	},
	"reset of a subscription": func(t *trial, user api.Broker) func() any {
		t.grant(t.acl(api.OpRead, api.ResourceGroup, t.own+"-"))
		return t.previewReset(user, t.own+"-queue")
	},
	"dead-letter topic": func(t *trial, user api.Broker) func() any {
		t.grant(t.acl(api.OpAll, api.ResourceGroup, t.own+"-"))
		return func() any {
			return user.AlterGroup(t.ctx, api.AlterGroupRequest{Group: t.own + "-queue",
				Set: map[string]string{"errors.deadletterqueue.topic.name": t.own}})
		}
	},
	"consumer":                             consuming,
	"consumer who may read the group":      readingGroup(consuming),
	"explanation":                          explaining,
	"explanation to a reader of the group": readingGroup(explaining),
	"GetSubscription": overPubSub(func(s subscription) (any, error) {
		return s.GetSubscription(s.t.ctx, &pubsubpb.GetSubscriptionRequest{Subscription: s.name})
	}),
	"ListSubscriptions": overPubSub(func(s subscription) (any, error) {
		return s.ListSubscriptions(s.t.ctx, &pubsubpb.ListSubscriptionsRequest{Project: "projects/p"})
	}),
	"Pull": overPubSub(func(s subscription) (any, error) {
		return s.Pull(s.t.ctx, &pubsubpb.PullRequest{Subscription: s.name, MaxMessages: 1})
	}),
	"policy": func(t *trial, _ api.Broker) func() any {
		t.permitAll()
		t.edit(account.Edit{Tags: &[]string{"policymaker"}})
		t.grant(t.acl(api.OpDescribe, api.ResourceGroup, t.own+"-"))
		return func() any {
			return errorOf(t.https("rabbitmq-http").do("PUT", "/api/policies/%2F/p",
				t.expand(`{"pattern":"^OWN-","definition":{"dead-letter-exchange":"x"}}`)))
		}
	},
}

func consuming(t *trial, _ api.Broker) func() any {
	return func() any {
		return errorOf(t.dialAMQP(t.certificate).Consume(t.own+"-queue", "", true, false, false, false, nil))
	}
}

func explaining(t *trial, user api.Broker) func() any {
	return func() any {
		e, err := explain.Access(t.ctx, user, explain.Request{Operation: explain.AMQPConsume, Name: t.own + "-queue"})
		if err != nil || e.Allowed {
			t.Errorf("%+v, %v", e, err)
		}
		return t.json(object{"explanation": e})
	}
}

func readingGroup(next lookup) lookup {
	return func(t *trial, user api.Broker) func() any {
		t.grant(t.acl(api.OpRead, api.ResourceGroup, t.own+"-"))
		return next(t, user)
	}
}

// overPubSub makes a call about a subscription that a super user has created.
func overPubSub(call func(subscription) (any, error)) lookup {
	return readingGroup(func(t *trial, _ api.Broker) func() any {
		s := subscription{pubsubpb.NewSubscriberClient(t.dialGRPC("pubsub", t.certificate)), t,
			"projects/p/subscriptions/" + t.own + "-pull"}
		root := pubsubpb.NewSubscriberClient(t.dialGRPC("pubsub", t.broker.root))
		must(t.T, errorOf(root.CreateSubscription(t.ctx, &pubsubpb.Subscription{Name: s.name, Topic: topics + t.name})))
		return func() any { return fmt.Sprint(call(s)) }
	})
}

func (t *trial) previewReset(user api.Broker, group string) func() any {
	return func() (outcome any) {
		t.poll(func() bool {
			_, err := user.ResetOffsets(t.ctx, api.ResetOffsetsRequest{Group: group, Kind: api.ResetEarliest, DryRun: true})
			outcome = err
			return err == nil || !api.CodeOf(err).Retriable()
		})
		return outcome
	}
}

func TestRefusalsNameOnlyVisibleTopics(t *testing.T) {
	b := startSecured(t)
	for name, prepare := range lookups {
		t.Run(name, func(test *testing.T) {
			t := b.newTrial(test, path{}, aLog, api.OpDescribe)
			t.revoke(t.allowance)
			t.declare(t.rootAMQP(), t.own+"-queue", false, object{"x-source-topic": t.name})
			must(test, t.failure)
			caller := api.Caller{Principal: api.Principal{Type: api.UserPrincipal, Name: t.own}, Host: "127.0.0.1"}
			ask := prepare(t, inspect.Of(b.Broker).Access("grpc")(caller))
			if got := ask(); got == nil || strings.Contains(fmt.Sprint(got), t.name) {
				t.Errorf("a user who may not describe the topic gets: %v", got)
			}
			t.grant(t.allowance)
			if got := ask(); !strings.Contains(fmt.Sprint(got), t.name) {
				t.Errorf("a user who may describe the topic gets: %v", got)
			}
		})
	}
}
