package e2e

import (
	"crypto/tls"
	"path/filepath"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

func TestSecured(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	must(t, err)
	own := filepath.Join(dir, "1")
	must(t, ca.IssueBroker(own, "1", nil, time.Hour))
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("pulsar-addr", "127.0.0.1:0"))
		cfg.AuditLog = filepath.Join(dir, "audit.log")
		cfg.TLSDir, cfg.SuperUsers = own, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
	}})
	b := c.Broker(1)
	engine := &tenantstore.Engine{Route: inspect.Of(b).Route, Secured: true, Now: time.Now}
	c.Eventually("a tenant", func() error {
		tenant, err := engine.Create(t.Context(), tenancy.CreateRequest{Name: "acme", Admin: "root"})
		if err != nil {
			return err
		}
		return ca.IssueClient(filepath.Join(dir, "acme"), "root@"+string(tenant.Key), time.Hour)
	})
	sites := []site{newSite(t, b, own, "ada"), newSite(t, b, filepath.Join(dir, "acme"), "ada@acme")}
	for _, s := range sites {
		t.Run(s.login, func(t *testing.T) {
			t.Parallel()
			s.T = t
			s.watchers()
			s.permissions()
			s.unregisteredSchemas()
			s.readers()
			s.revocation()
			s.transactions(sites)
			s.audits(c, filepath.Join(dir, "audit.log"))
		})
	}
}

// site is a tenant with an administrator and an ordinary user.
type site struct {
	*testing.T
	addr, login string
	certified   *tls.Config
	admin       *client.Admin
}

func newSite(t *testing.T, b *broker.Broker, dir, login string) site {
	config, err := client.LoadTLS(dir)
	must(t, err)
	config.ServerName = "127.0.0.1"
	native, err := client.New([]string{b.GRPCAddr()}, client.WithTLSDir(dir))
	must(t, err)
	t.Cleanup(func() { _ = native.Close() })
	must(t, native.Admin().SetPassword(t.Context(), "ada", "secret"))
	return site{t, b.Addr("pulsar"), login, config, native.Admin()}
}

func (s site) anonymous() *peer {
	return dial(s, s.addr, &tls.Config{RootCAs: s.certified.RootCAs, ServerName: s.certified.ServerName})
}

func (s site) acl(operation, resource, name string, deny bool) {
	must(s, s.admin.CreateACLs(s.Context(),
		client.ACL{Resource: resource, Name: name, Principal: "User:ada", Host: "*", Operation: operation, Deny: deny}))
}

// permissions uses the same names in both tenants, so the entry IDs show that they are apart.
func (s site) permissions() {
	for _, login := range []*wire.Connect{hello("", ""), hello("basic", s.login+":wrong"), hello("token", "a.b.c")} {
		p := s.anonymous()
		p.refused(login, wire.AuthenticationError)
		p.closed()
	}
	root := dial(s, s.addr, s.certified).connect("tls", "").produce("jobs").write(message(0, s.login)).receipts(0)
	writer, reader := s.anonymous().connect("basic", s.login+":secret"), s.anonymous().connect("token", s.login+":secret")
	equal(s, *expect[wire.LookupResponse](reader.send(&wire.Lookup{Topic: full("jobs")})).Code, wire.AuthorizationError)
	equal(s, expect[wire.GetTopicsResponse](reader.send(&wire.GetTopics{Namespace: "public/default"})).Topics, nil)
	s.acl("read", "topic", "jobs", false)
	writer.refused(&wire.Producer{Topic: full("jobs")}, wire.AuthorizationError)
	reader.refused(subscription("jobs"), wire.AuthorizationError)
	s.acl("read", "group", "s", false)
	s.acl("write", "topic", "jobs", false)
	if qualified := (&wire.Producer{Topic: "persistent://acme/default/jobs"}); s.login == "ada" {
		writer.refused(qualified, wire.AuthorizationError)
	} else {
		expect[wire.ProducerSuccess](writer.send(qualified))
	}
	writer.produce("jobs").write(message(0, "own")).receipts(1)
	reader.subscribe("jobs").gets(s.login)
	reader.gets("own")

	s.acl("all", "topic", "jobs", true)
	expect[wire.CloseProducer](writer.write(message(1, "denied")))
	root.write(message(1, "secret")).receipts(2)
	expect[wire.CloseConsumer](reader)
	must(s, s.admin.SetPassword(s.Context(), "ada", "changed"))
	reader.closed()
	must(s, s.admin.SetPassword(s.Context(), "ada", "secret"))
}

// unregisteredSchemas attaches two consumers with a schema that their user may not register.
func (s site) unregisteredSchemas() {
	root := dial(s, s.addr, s.certified).connect("tls", "").subscribe("typed")
	expect[wire.Success](root.send(&wire.Unsubscribe{}))
	s.acl("read", "topic", "typed", false)
	s.acl("read", "subject", "typed-value", false)
	for range 2 {
		subscribe := subscription("typed")
		subscribe.Type, subscribe.Schema = 1, &wire.Schema{Type: 1} // Shared, STRING
		expect[wire.Success](s.anonymous().connect("basic", s.login+":secret").send(subscribe))
	}
	equal(s, *expect[wire.GetSchemaResponse](root.send(&wire.GetSchema{Topic: full("typed")})).Code, wire.TopicNotFound)
}
