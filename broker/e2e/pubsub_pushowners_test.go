package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// adasPush is the push subscription "billing", created by ada, and its endpoint.
type adasPush struct {
	*securedBroker
	config *pb.PushConfig
	log    lines
	got    sync.Map // the first delivery attempt that arrived, by message text
}

func startAdasPush(t *testing.T, tune ...func(*broker.Config)) *adasPush {
	p := &adasPush{}
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var got struct {
			Message         struct{ Data []byte }
			DeliveryAttempt int
		}
		if json.NewDecoder(r.Body).Decode(&got) == nil {
			p.got.LoadOrStore(string(got.Message.Data), got.DeliveryAttempt)
		}
	}))
	t.Cleanup(endpoint.Close)
	p.config = &pb.PushConfig{PushEndpoint: endpoint.URL}
	p.securedBroker = startSecuredBroker(t, append(tune, func(cfg *broker.Config) {
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: &p.log})
	})...)
	p.CreateTopic("dead", 1, 1)
	p.grant(api.ResourceTopic, api.ResourceGroup, api.ResourceCluster)
	p.pubsub(adaPassword).create(t.Context(), &pb.Subscription{PushConfig: p.config,
		DeadLetterPolicy: &pb.DeadLetterPolicy{DeadLetterTopic: "projects/p/topics/dead"}})
	p.Produce("orders", 0, "first")
	p.awaitPush("first")
	return p
}

func (p *adasPush) awaitPush(text string) {
	p.t.Helper()
	p.Eventually(text+" is pushed", func() error {
		if attempt, _ := p.got.Load(text); attempt != 1 {
			return fmt.Errorf("delivery attempt %v, want 1", attempt)
		}
		return nil
	})
}

// wantPaused publishes "held", and checks that it is not pushed.
func (p *adasPush) wantPaused(reason string) {
	p.t.Helper()
	p.Produce("orders", 0, "held")
	p.Eventually("the pause is logged", func() error {
		if log := p.log.String(); !strings.Contains(log, "push subscription paused") {
			return fmt.Errorf("log: %s", log)
		}
		return nil
	})
	d, err := p.Broker(1).DescribeSubscription(p.t.Context(), "billing")
	p.must(err)
	sub, err := p.pubsub("").GetSubscription(p.t.Context(), &pb.GetSubscriptionRequest{Subscription: billingSub})
	p.must(err)
	_, pushed := p.got.Load("held")
	if pushed || d.PushPaused != `its owner "User:ada" `+reason || sub.GetState() != pb.Subscription_RESOURCE_ERROR {
		p.t.Fatalf("pushed: %t, reason: %q, state: %s", pushed, d.PushPaused, sub.GetState())
	}
	p.wantWarning(`push subscription "billing" is paused: ` + d.PushPaused)
	stops, err := readers.StopsOf(p.t.Context(), p.Broker(1), api.QueueRef{Queue: d.Topic, Subscription: d.Name})
	if err != nil || len(stops.Entries) != 1 || stops.Entries[0].Stops != readers.StopPushDenied {
		p.t.Fatalf("its stops are %+v: %v", stops, err)
	}
}

func (p *adasPush) wantWarning(prefix string) {
	p.t.Helper()
	p.Eventually("the status has the warning and no problem", func() error {
		st, err := p.admin.Status(p.t.Context())
		st.Warnings = slices.DeleteFunc(st.Warnings, func(w string) bool { return strings.Contains(w, "stored in clear") })
		if err == nil && (len(st.Warnings) != 1 || !strings.HasPrefix(st.Warnings[0], prefix) || len(st.Problems) > 0) {
			return fmt.Errorf("warnings %q, problems %v", st.Warnings, st.Problems)
		}
		return err
	})
}

func TestPushPausesWithoutACL(t *testing.T) {
	t.Parallel()
	for resource, reason := range map[api.ResourceType]string{
		api.ResourceTopic:   `may not read topic "orders"`,
		api.ResourceGroup:   `may not read group "billing"`,
		api.ResourceCluster: "may not alter the cluster",
	} {
		t.Run(resource.String(), func(t *testing.T) {
			t.Parallel()
			p := startAdasPush(t)
			p.revoke(resource)
			p.wantPaused(reason)
			p.grant(resource)
			p.awaitPush("held")
		})
	}
}

// Only setting the push configuration resumes the subscription of a deleted user. A new user with the same name, an
// unrelated update, settings that look like an owner and a restart do not.
func TestPushPausesWhenOwnerIsDeleted(t *testing.T) {
	t.Parallel()
	p, ctx := startAdasPush(t), t.Context()
	p.must(p.admin.DeleteUser(ctx, "ada"))
	p.wantPaused("was deleted")

	p.createAda()
	_, err := p.pubsub("").update(ctx, &pb.Subscription{Labels: map[string]string{"team": "a"}}, "labels")
	p.must(err)
	p.must(p.Broker(1).AlterGroup(ctx, api.AlterGroupRequest{Group: "billing",
		Set: map[string]string{"pubsub.push.owner": brokers[0].String()}}))
	p.Stop(1)
	p.Restart(1)
	p.wantPaused("was deleted")

	_, err = p.pubsub("").ModifyPushConfig(ctx,
		&pb.ModifyPushConfigRequest{Subscription: billingSub, PushConfig: p.config})
	p.must(err)
	p.awaitPush("held")
}

// A subscription created below feature.PushOwner has no owner, and is still pushed after the upgrade.
func TestPushWithoutOwnerContinues(t *testing.T) {
	t.Parallel()
	p := startAdasPush(t, func(cfg *broker.Config) {
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.PushOwner - 1}
	})
	p.Stop(1)
	p.Restart(1, func(cfg *broker.Config) { cfg.Seams.Levels = feature.Supported() })
	p.Eventually("the level rises", func() error {
		if level := p.Broker(1).Metadata(nil).Level; level < feature.PushOwner {
			return fmt.Errorf("level %d", level)
		}
		return nil
	})
	p.revoke(api.ResourceTopic)
	p.Produce("orders", 0, "later")
	p.awaitPush("later")
	p.wantWarning(`push subscription "billing" has no recorded owner`)
}
