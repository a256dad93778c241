package migrate_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

// Fixtures are written without TLS. Once it is on, their passwords and ACLs take effect.
func TestStoredUsersLogIn(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	ok(t, err)
	ok(t, ca.IssueBroker(filepath.Join(dir, "1"), "1", nil, time.Hour))
	ok(t, ca.IssueClient(filepath.Join(dir, "client"), "client", time.Hour))
	tls := try(client.LoadTLS(filepath.Join(dir, "client"))).must(t)
	tls.Certificates = nil

	c, _ := startFixture(t, "testdata/7bf496b3.zip", "killed")
	c.CreateTopic("orders-eu", 1, 1)
	c.Stop(1)
	c.Restart(1, func(cfg *broker.Config) { cfg.TLSDir, cfg.Seams.Clock = filepath.Join(dir, "1"), nil })
	listAs := func(user string) ([]client.TopicSummary, error) {
		cl := try(client.New([]string{c.Broker(1).GRPCAddr()}, client.WithTLS(tls), client.WithUser(user, password))).must(t)
		defer cl.Close()
		return cl.Admin().ListTopics(t.Context(), false)
	}
	for _, user := range []string{"access-1", "access-2"} {
		equal(t, "topics of "+user, try(listAs(user)).must(t),
			[]client.TopicSummary{{Topic: "orders-eu", Partitions: 1, ReplicationFactor: 1}})
		if _, err := listAs(user + "-deleted"); err == nil {
			t.Error("a deleted user logs in")
		}
	}
}
