package migrate_test

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// certificates returns the TLS directory of broker 1, and the configuration of a client without a certificate.
func certificates(t *testing.T) (string, *tls.Config) {
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	ok(t, err)
	ok(t, ca.IssueBroker(filepath.Join(dir, "1"), "1", nil, time.Hour))
	ok(t, ca.IssueClient(filepath.Join(dir, "client"), "client", time.Hour))
	config := try(client.LoadTLS(filepath.Join(dir, "client"))).must(t)
	config.Certificates = nil
	return filepath.Join(dir, "1"), config
}

func login(t *testing.T, addr string, config *tls.Config, user string) *client.Client {
	c := try(client.New([]string{addr}, client.WithTLS(config), client.WithUser(user, password))).must(t)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// writePushOwners creates two push subscriptions, each owned by a user of the same name, and deletes the second user.
func writePushOwners(s *session, name string) {
	s.createTopic(name, nil)
	for _, owner := range []string{name, name + "-deleted"} {
		ok(s, s.admin.SetPassword(s.ctx, owner, password))
		try(s.subscriber().CreateSubscription(s.ctx,
			&pubsubpb.Subscription{Name: subscriptionPath + owner, Topic: topicPath + name})).must(s)
		subscription := login(s.T, s.at.grpc, s.at.tls, owner).Subscription(name, owner)
		ok(s, subscription.Alter(s.ctx, settings{api.PushEndpoint: pushEndpoint}))
	}
	ok(s, s.admin.DeleteUser(s.ctx, name+"-deleted"))
}

// checkPushOwners checks that owners have no effect without security. TestFixturesWithSecurity checks the owners.
func checkPushOwners(s *session, name string) {
	req := &pubsubpb.GetSubscriptionRequest{Subscription: subscriptionPath + name + "-deleted"}
	got := try(s.subscriber().GetSubscription(s.ctx, req)).must(s)
	equal(s, "push endpoint", got.GetPushConfig().GetPushEndpoint(), pushEndpoint)
	equal(s, "state", got.GetState(), pubsubpb.Subscription_ACTIVE)
}

// Stored passwords, ACLs and owners of push subscriptions take effect when the broker requires TLS.
func TestFixturesWithSecurity(t *testing.T) {
	t.Parallel()
	for _, file := range try(filepath.Glob("testdata/*.zip")).must(t) {
		if file != firstRelease {
			t.Run(filepath.Base(file), func(t *testing.T) { testWithSecurity(t, file) })
		}
	}
}

func testWithSecurity(t *testing.T, file string) {
	dir, config := certificates(t)
	c, m := startFixture(t, file, "killed")
	c.CreateTopic("orders-eu", 1, 1)
	c.Stop(1)
	c.Restart(1, func(cfg *broker.Config) { cfg.TLSDir, cfg.Seams.Clock = dir, nil })
	listAs := func(user string) ([]client.TopicSummary, error) {
		return login(t, c.Broker(1).GRPCAddr(), config, user).Admin().ListTopics(t.Context(), false)
	}
	paused := func(subscription string) string {
		return try(c.Broker(1).DescribeSubscription(t.Context(), subscription)).must(t).PushPaused
	}
	for _, round := range []string{"-1", "-2"} {
		equal(t, "visible topics", try(listAs("access"+round)).must(t),
			[]client.TopicSummary{{Topic: "orders-eu", Partitions: 1, ReplicationFactor: 1}})
		if _, err := listAs("access" + round + "-deleted"); err == nil {
			t.Error("a deleted user logs in")
		}
		if m.Level >= feature.Routing {
			checkImportedPasswords(t, c.Broker(1).Addr("amqp"), config, "imported"+round, m.Level >= feature.HostPermissions)
		}
		equal(t, "pause without an owner", paused("pubsub"+round+"-push"), "")
		if name := "owner" + round; m.Level >= feature.PushOwner {
			equal(t, "pause", paused(name), fmt.Sprintf(`its owner "User:%s" may not read topic %q`, name, name))
			equal(t, "pause", paused(name+"-deleted"), fmt.Sprintf(`its owner "User:%s-deleted" was deleted`, name))
		}
	}
}
