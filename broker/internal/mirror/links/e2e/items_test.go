package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/client"
)

func (s *site) state() *metadata.State { return inspect.Of(s.b()).Route.Metadata.Latest() }

func trusting(source mirror.Source) *tls.Config {
	cfg := &tls.Config{RootCAs: x509.NewCertPool()}
	cfg.RootCAs.AppendCertsFromPEM([]byte(source.CA))
	return cfg
}

func (s *site) admin(source mirror.Source) *client.Admin {
	c := try(client.New([]string{s.b().GRPCAddr()}, client.WithTLS(trusting(source)),
		client.WithUser(source.User, source.Password))).must(s.t)
	s.t.Cleanup(func() { _ = c.Close() })
	return c.Admin()
}

// writeObject stores a catalog object, or deletes it if the value is empty. An empty topic stands for the cluster.
func (s *site) writeObject(topic, kind, name, value string) {
	s.t.Helper()
	writes := []api.ObjectWrite{{Kind: kind, Name: name, Value: []byte(value)}}
	if topic != "" {
		try(s.b().AlterTopic(s.ctx, api.AlterTopicRequest{Name: topic, Objects: writes})).must(s.t)
		return
	}
	equal(s.t, s.b().AlterBroker(s.ctx, api.AlterBrokerRequest{Broker: api.NoBroker, Objects: writes}), nil)
}

func (s *site) awaitObjects(want string) {
	s.t.Helper()
	s.Eventually("the catalog", func() error {
		var all []string
		c := s.state().Catalog
		for _, o := range slices.Concat(c.Of(catalog.Cluster()), c.Of(catalog.Topic("orders"))) {
			all = append(all, o.Name+string(o.Value))
		}
		if got := strings.Join(all, " "); got != want {
			return fmt.Errorf("got %s, want %s", got, want)
		}
		return nil
	})
}

func TestCatalogFollowsInBothDirections(t *testing.T) {
	const dedup = `{"deduplicationEnabled":true}`
	from, to := pair(t)
	to.writeObject("", "pulsar.namespace", "public/clash", "{}")
	to.writeObject("orders", "kinesis.consumer", "local", "{}")
	from.writeObject("", "pulsar.namespace", "public/clash", dedup)
	from.writeObject("", "pulsar.namespace", "public/shop", dedup)
	from.writeObject("orders", "kinesis.consumer", "billing", "{}")
	to.awaitObjects("public/clash{} public/shop" + dedup + " billing{} local{}")
	try(to.promote(switchover)).fails(t, "public/clash")

	to.writeObject("", "pulsar.namespace", "public/clash", "")
	// The old source learns of the next deletions only from the list of what this cluster had copied.
	from.fault.Store(&fault{text: `"Copier"`})
	try(to.promote(switchover)).must(t)
	to.writeObject("", "pulsar.namespace", "public/shop", "")
	to.writeObject("", "pulsar.namespace", "public/clash", "{}")
	to.writeObject("orders", "kinesis.consumer", "billing", "")
	from.fault.Store(nil)
	from.awaitObjects("public/clash{} local{}")

	try(from.promote(switchover)).must(t)
	from.writeObject("orders", "kinesis.consumer", "local", "")
	to.awaitObjects("public/clash{}")
}

func TestItemsDoNotReturnInATwoWayMirror(t *testing.T) {
	from, to := pair(t)
	try(from.b().CreateMirror(from.ctx,
		mirror.CreateRequest{Name: "back", Source: to.source(), Topics: "other"})).must(t)
	from.writeObject("", "pulsar.namespace", "public/east", "{}")
	to.awaitObjects("public/east{}")
	to.writeObject("", "pulsar.namespace", "public/west", "{}")
	from.awaitObjects("public/east{} public/west{}")
	from.writeObject("", "pulsar.namespace", "public/east", "")
	to.awaitObjects("public/west{}")
	from.awaitObjects("public/west{}")

	// An item that both have created ends up with one owner, and a change there reaches the other.
	for _, s := range []*site{from, to} {
		s.writeObject("", "pulsar.namespace", "public/both", "{}")
	}
	copies := func(s *site, link string) bool {
		return strings.Contains(fmt.Sprint(s.state().Mirrors[link].Copied.Items), "public/both")
	}
	to.until("one owner", func() bool { return copies(from, "back") != copies(to, link.Name) })
}

func TestUsersQuotasAndSettingsAreOptions(t *testing.T) {
	from, to, source := securedPair(t)
	ctx, east := from.ctx, from.admin(source)
	from.topic("orders", nil)
	try(east.SetPasswordAndKey(ctx, "shop", "the shop's password")).must(t)
	grant := client.ACL{Resource: "topic", Name: "*", Principal: "User:shop", Host: "*", Operation: "all"}
	equal(t, east.CreateACLs(ctx, grant), nil)
	try(east.ImportDefinitions(ctx, []byte(`{"permissions":[{"user":"shop","vhost":"/","read":".*"}]}`),
		client.ImportOptions{})).must(t)
	permitted := func(s *site) bool { return account.NewIndex(s.state().Catalog).Of("shop").In("/") != nil }
	limit := api.QuotaChange{Entity: api.QuotaEntity{User: api.QuotaName{Name: "shop"}},
		Set: map[string]float64{api.ProduceRate: 1 << 20}}
	try(inspect.Of(from.b()).Route.Metadata.Propose(ctx,
		&metadata.AlterQuotas{Changes: []api.QuotaChange{limit}})).must(t)
	equal(t, east.AlterBrokerSettings(ctx, -1, settings{metadata.DefaultPartitions: "4", "log.retention.ms": "60000"},
		nil), nil)
	summary := func(s *site) string {
		state := s.state()
		return fmt.Sprint(slices.Sorted(maps.Keys(state.Users)), len(state.ACLs), len(state.Quotas),
			state.SetAt(api.NoBroker))
	}

	req := mirror.CreateRequest{Name: link.Name, Source: source, Topics: ".*"}
	try(to.b().CreateMirror(ctx, req)).must(t)
	to.until("the first round", func() bool { return !to.status().LastSync.IsZero() })
	equal(t, summary(to), "[admin] 0 0 map[]")
	equal(t, permitted(to), false)

	equal(t, to.admin(source).CreateACLs(ctx, grant), nil) // It equals the source's, and so becomes a copy.
	ownAdmin := fmt.Sprint(to.state().Users["admin"])
	req.Options = mirror.Options{Users: true, Quotas: true, Settings: true}
	try(to.b().PauseMirror(ctx, link)).must(t)
	try(to.b().CreateMirror(ctx, req)).must(t)
	try(to.b().ResumeMirror(ctx, link)).must(t)
	try(to.promote(switchover)).must(t)
	equal(t, summary(to), "[admin shop] 1 1 map[num.partitions:4]")
	equal(t, permitted(to), true)
	equal(t, fmt.Sprint(to.state().Users["admin"]), ownAdmin)
	equal(t, fmt.Sprint(to.state().Users["shop"]), fmt.Sprint(from.state().Users["shop"]))
	shop := to.kafka(kgo.DialTLSConfig(trusting(source)),
		kgo.SASL(plain.Auth{User: "shop", Pass: "the shop's password"}.AsMechanism()))
	equal(t, shop.ProduceSync(ctx, kgo.StringRecord("a")).FirstErr(), nil)

	// What is revoked on the new source is revoked on the old one.
	try(inspect.Of(to.b()).Route.Metadata.Propose(ctx, &metadata.AlterACLs{Remove: to.state().ACLs})).must(t)
	equal(t, to.admin(source).DeleteUser(ctx, "shop"), nil)
	from.until("the revocation", func() bool { return strings.HasPrefix(summary(from), "[admin] 0 1") })
	from.until("the removal of the permission", func() bool { return !permitted(from) })
}

func TestOnlyASuperUserCopiesCredentials(t *testing.T) {
	from, to, source := securedPair(t)
	east := from.admin(source)
	try(east.SetPasswordAndKey(from.ctx, "mirror", source.Password)).must(t)
	try(east.CreateTenant(from.ctx, client.TenantSpec{Name: "acme", Admin: "ada", Password: source.Password})).must(t)
	equal(t, east.CreateACLs(from.ctx, client.ACL{Resource: "cluster", Name: api.ClusterName, Principal: "User:mirror",
		Host: "*", Operation: "all"}), nil)
	source.User = "mirror"
	try(to.b().CreateMirror(to.ctx, mirror.CreateRequest{Name: link.Name, Source: source, Topics: ".*",
		Options: mirror.Options{Users: true, Tenants: ".*"}})).must(t)
	to.awaitWarning(`kind "user"`)
	to.awaitWarning(`kind "tenant"`)
	equal(t, len(to.state().Users)+len(to.state().Tenants), 1)
}

func TestUnsecuredSourceSendsNoCredentials(t *testing.T) {
	t.Parallel()
	from, to := start(t, 1), start(t, 1)
	secret := metadata.Credential{Iterations: 4096, Salt: []byte{1}, StoredKey: []byte{2}, ServerKey: []byte{3}}
	try(inspect.Of(from.b()).Route.Metadata.Propose(from.ctx,
		&metadata.AlterUser{Name: "shop", Set: map[api.Mechanism]metadata.Credential{api.ScramSHA256: secret}})).must(t)
	try(to.b().CreateMirror(to.ctx, mirror.CreateRequest{Name: link.Name, Source: from.source(), Topics: ".*",
		Options: mirror.Options{Users: true}})).must(t)
	to.awaitWarning(`kind "user"`)
	equal(t, len(to.state().Users), 0)
}

func TestUnsecuredTargetTakesNoTenant(t *testing.T) {
	from, _, source := securedPair(t)
	try(from.admin(source).CreateTenant(from.ctx, client.TenantSpec{Name: "acme"})).must(t)
	to := start(t, 1)
	try(to.b().CreateMirror(to.ctx, mirror.CreateRequest{Name: link.Name, Source: source, Topics: ".*",
		Options: mirror.Options{Tenants: ".*"}})).must(t)
	to.awaitWarning("tenants need a secured cluster")
	equal(t, len(to.state().Tenants), 0)
}

func TestTenantsSwitchOver(t *testing.T) {
	from, to, source := securedPair(t)
	ctx := from.ctx
	create := func(s *site, name string) tenancy.Key {
		spec := client.TenantSpec{Name: name, Admin: "ada", Password: source.Password}
		return tenancy.Key(try(s.admin(source).CreateTenant(ctx, spec)).must(t).Key)
	}
	acme, skipped := create(from, "acme"), create(from, "skipped")
	from.topic(acme.Qualify("orders"), nil)
	from.topic(skipped.Qualify("orders"), nil)
	ada := func(s *site, opts ...kgo.Opt) *kgo.Client {
		return s.kafka(append(opts, kgo.DialTLSConfig(trusting(source)),
			kgo.SASL(plain.Auth{User: "ada@acme", Pass: source.Password}.AsMechanism()))...)
	}
	next := func(s *site) string {
		c := ada(s, kgo.ConsumerGroup("app"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
		defer c.Close()
		records := c.PollRecords(ctx, 1).Records()
		equal(t, c.CommitRecords(ctx, records...), nil)
		return string(records[0].Value)
	}
	equal(t, ada(from).ProduceSync(ctx, kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr(), nil)
	equal(t, next(from), "a")
	register := func(s *site, kind string) (schemas.Version, error) {
		return s.b().RegisterSchema(tenancy.WithKey(ctx, acme),
			schemas.RegisterRequest{Subject: kind, Schema: schemas.Schema{Type: "AVRO", Text: `"` + kind + `"`}})
	}
	id := try(register(from, "string")).must(t).ID

	try(to.b().CreateMirror(ctx, mirror.CreateRequest{Name: link.Name, Source: source, Topics: "orders",
		Options: mirror.Options{Tenants: "ac.*"}})).must(t)
	check := try(to.check(switchover)).must(t)
	equal(t, fmt.Sprint(check.Losses), `[topic "orders" of tenant "skipped", which is not mirrored]`)
	try(to.promote(switchover)).must(t)
	equal(t, len(to.state().Tenants), 1)
	equal(t, next(to), "b")
	found := try(to.b().GetSchema(tenancy.WithKey(ctx, acme), schemas.IDRequest{ID: id})).must(t)
	equal(t, found.Text, `"string"`)
	try(register(from, "long")).fails(t, "read-only")
	equal(t, ada(to).ProduceSync(ctx, kgo.StringRecord("c")).FirstErr(), nil)
	from.awaitEnd(acme.Qualify("orders"), 3)
}

func TestSettingsOfConsumerGroupsFollow(t *testing.T) {
	const key = "consumer.session.timeout.ms"
	from, to := pair(t)
	from.commit("app", 1)
	for _, group := range []string{"app", "unrelated"} {
		equal(t, from.b().AlterGroup(from.ctx, api.AlterGroupRequest{Group: group, Set: settings{key: "50000"}}), nil)
	}
	to.until("the settings are copied", func() bool { return to.state().Group("app")[key] == "50000" })
	equal(t, from.b().AlterGroup(from.ctx, api.AlterGroupRequest{Group: "app", Unset: []string{key}}), nil)
	to.until("the settings are removed", func() bool { return len(to.state().Group("app")) == 0 })
	equal(t, len(to.state().Group("unrelated")), 0)
}
