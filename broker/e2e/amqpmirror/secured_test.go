package amqpmirror

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

const password = "a long password"

// securedPair returns two clusters with ACLs, and the folder with the certificates of the brokers and of the user bob.
func securedPair(t *testing.T) (east, west *site, dir string) {
	dir = t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	if err == nil {
		err = errors.Join(ca.IssueBroker(dir+"/1", "1", nil, time.Hour), ca.IssueClient(dir+"/bob", "bob", time.Hour))
	}
	if err != nil {
		t.Fatal(err)
	}
	secured := func(cfg *broker.Config) { cfg.TLSDir, cfg.BootstrapPassword = dir+"/1", password }
	return start(t, secured), start(t, secured), dir
}

func (s *site) read(path string) string {
	b, err := os.ReadFile(path)
	s.must(err)
	return string(b)
}

// declareIn binds the queue billing to the exchange secret.
func (s *site) declareIn(vhost string) {
	ctx := s.Context()
	s.ok(s.topology.DeclareQueue(ctx,
		mq.DeclareQueue{QueueDefinition: mq.QueueDefinition{Name: mq.Name{VHost: vhost, Name: "billing"}, Durable: true}}))
	s.ok(s.topology.DeclareExchange(ctx,
		mq.DeclareExchange{Exchange: mq.Exchange{Name: mq.Name{VHost: vhost, Name: "secret"}, Type: "fanout"}}))
	s.ok(s.topology.AlterBinding(ctx,
		mq.AlterBinding{Binding: mq.Binding{VHost: vhost, Source: "secret", Destination: "billing"}}))
}

func TestTenants(t *testing.T) {
	east, west, dir := securedPair(t)
	ctx, ca, roots := t.Context(), east.read(dir+"/1/ca.crt"), x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	operator, err := client.New([]string{east.b.GRPCAddr()}, client.WithTLS(&tls.Config{RootCAs: roots}),
		client.WithUser("admin", password))
	east.must(err)
	defer operator.Close()
	vhosts := map[string]string{}
	for _, name := range []string{"acme", "skipped"} {
		tenant, err := operator.Admin().CreateTenant(ctx, client.TenantSpec{Name: name, Admin: "ada", Password: password})
		east.must(err)
		vhosts[name] = tenancy.Key(tenant.Key).Qualify("/")
		east.declareIn(vhosts[name])
	}
	west.ok(west.b.CreateMirror(ctx, mirror.CreateRequest{Name: linkName, Topics: ".*",
		Options: mirror.Options{Tenants: "acme"}, Source: mirror.Source{Brokers: []string{east.b.KafkaAddr()}, TLS: true,
			CA: ca, Mechanism: "SCRAM-SHA-256", User: "admin", Password: password}}))
	mirrored := func() []string {
		return slices.DeleteFunc(east.definitions(), func(line string) bool { return strings.Contains(line, "@skipped.") })
	}
	west.awaitDefinitions(mirrored())
	east.ok(east.topology.DeleteExchange(ctx, mq.DeleteExchange{Name: mq.Name{VHost: vhosts["acme"], Name: "secret"}}))
	west.awaitDefinitions(mirrored())
}

func TestMissingPermissions(t *testing.T) {
	east, west, dir := securedPair(t)
	ctx := t.Context()
	acl := func(kind api.ResourceType, name string, permission api.Permission) {
		east.must(east.b.CreateACLs(ctx, []api.ACL{{Type: kind, Name: name, Pattern: api.PatternLiteral,
			Principal: "User:bob", Host: "*", Operation: api.OpAll, Permission: permission}})[0])
	}
	east.declareIn("/")
	acl(api.ResourceCluster, api.ClusterName, api.Allow)
	acl(api.ResourceTopic, "billing", api.Allow)
	source := mirror.Source{Brokers: []string{east.b.KafkaAddr()}, TLS: true, CA: east.read(dir + "/bob/ca.crt"),
		Cert: east.read(dir + "/bob/tls.crt"), Key: east.read(dir + "/bob/tls.key")}
	west.ok(west.b.CreateMirror(ctx, mirror.CreateRequest{Name: linkName, Topics: ".*", Source: source}))

	const hidden = "of mirrored queues (2): the mirror's user may not describe them"
	west.refused(west.switchOver(), hidden)
	if west.has("secret") || !west.has("billing") {
		t.Fatalf("the target has %q", west.definitions())
	}
	acl(api.ResourceTopic, "secret", api.Allow)
	want := east.definitions()
	west.awaitDefinitions(want)
	west.awaitRounds()

	// A revocation is no deletion.
	acl(api.ResourceTopic, "secret", api.Deny)
	west.awaitWarning(hidden)
	acl(api.ResourceTopic, "billing", api.Deny)
	west.awaitWarning("its mirror is kept")
	west.awaitDefinitions(want)
}
