package migrate_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/scripts/ports"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// Tenants need a broker that requires TLS, so they have separate fixtures. Each round creates a tenant, and both
// tenants use the same names.
const tenantFixtures = "testdata/tenants"

// tenantKinds are the kinds that each tenant writes. They store names in different places.
var tenantKinds = []kind{
	{"offsets", feature.Tenants, writeOffsets, checkOffsets},
	{"classic", feature.Tenants, writeClassicGroup, checkClassicGroup},
	{"consumer", feature.Tenants, writeConsumerGroup, checkConsumerGroup},
	{"transactions", feature.Tenants, writeTransactions, checkTransactions},
	{"queue", feature.Tenants, writeQueue, checkQueue},
	{"share", feature.Tenants, writeShareGroup, checkShareGroup},
	{"lifetime", feature.Tenants, writeLifetime, checkLifetime},
	{"routing", feature.Tenants, writeRouting, checkRouting},
}

var tenantLimits = client.TenantResources{Partitions: 100, StoredBytes: 1 << 30, Connections: 500,
	ProduceBytesPerSecond: 1 << 24, FetchBytesPerSecond: 1 << 25}

// authority is the directory of a certificate authority.
type authority string

// as returns the addresses with the certificate of a user.
func (a authority) as(t *testing.T, at addresses, user string) addresses {
	ca, _, err := secure.OpenAuthority(string(a))
	ok(t, err)
	dir := filepath.Join(t.TempDir(), "client")
	ok(t, ca.IssueClient(dir, user, time.Hour))
	at.tls = try(client.LoadTLS(dir)).must(t)
	return at
}

// TestGenerateTenants writes a fixture; testdata/generate.sh runs it.
func TestGenerateTenants(t *testing.T) {
	if *binary == "" || *fixture == "" || exec.Command(*binary, "tenant", "list", "--help").Run() != nil {
		t.Skip("needs -fixture, and a -binary that has tenants")
	}
	lease := try(ports.Reserve(3)).must(t)
	defer lease.Release()
	tlsDir, _ := certificates(t)
	ca, objects := authority(filepath.Dir(tlsDir)), t.TempDir()
	flags := []string{"--offsets-partitions=1", "--tls-dir", tlsDir, "--pubsub-addr", lease.Addrs[0],
		"--amqp-addr", lease.Addrs[1], "--object-store", "file://" + objects}
	help := try(exec.Command(*binary, "broker", "--help").Output()).must(t)
	if name := "--" + managementProtocol + "-addr"; bytes.Contains(help, []byte(name)) {
		flags = append(flags, name, lease.Addrs[2])
	}
	c := try(procs.NewCluster(procs.Config{Binary: *binary, Brokers: 1, Kafka: true, Extra: flags})).must(t)
	defer c.Close()
	at := addresses{grpc: c.Addrs()[0], kafka: c.KafkaAddrs()[0], pubsub: lease.Addrs[0], amqp: lease.Addrs[1],
		later: func(protocol string) string { return map[string]string{managementProtocol: lease.Addrs[2]}[protocol] }}
	generate(t, c, ca.as(t, at, "admin"), []kind{{name: "tenant", write: ca.writeTenant}}, objects, tenantFixtures)
}

// writeTenant fills a tenant, after it has deleted an earlier one of the same name.
func (a authority) writeTenant(s *session, name string) {
	spec := client.TenantSpec{Name: name, Admin: "former", Password: password, Limits: tenantLimits}
	earlier := try(s.admin.CreateTenant(s.ctx, spec)).must(s)
	connect(s.T, a.as(s.T, s.at, "former@"+earlier.Key)).createTopic("orders-deleted", nil)
	ok(s, s.admin.DeleteTenant(s.ctx, name, true))

	spec.Password, spec.Limits.Partitions = "", 1
	tenant := try(s.admin.CreateTenant(s.ctx, spec)).must(s)
	try(s.admin.AlterTenant(s.ctx, name, client.TenantChange{Partitions: &tenantLimits.Partitions, Admin: "root",
		Password: password, RemoveAdmin: "former"})).must(s)
	root := connect(s.T, a.as(s.T, s.at, "root@"+tenant.Key))
	root.createTopic("orders", nil)
	root.produceValues("orders", name)
	ok(s, root.admin.SetPassword(s.ctx, "reader", password))
	ok(s, root.admin.CreateACLs(s.ctx, aclsOf("reader")...))
	for _, k := range tenantKinds {
		s.Run(k.name, func(t *testing.T) { k.write(connect(t, root.at), k.name) })
	}
	if feature.Level(try(s.admin.Status(s.ctx)).must(s).FeatureLevel) >= feature.HostPermissions {
		writeConfinement(connect(s.T, root.at), a.as(s.T, s.at, sponsor+"@"+tenant.Key))
	}
}

func (a authority) checkTenant(t *testing.T, at addresses, tenant client.Tenant, level feature.Level) {
	equal(t, "limits", tenant.Limits, tenantLimits)
	equal(t, "administrators", tenant.Admins, []string{"root"})
	listAs := func(user string) ([]client.TopicSummary, error) {
		return login(t, at.grpc, at.tls, user+"@"+tenant.Name).Admin().ListTopics(t.Context(), false)
	}
	orders := client.TopicSummary{Topic: "orders", Partitions: 1, ReplicationFactor: 1}
	equal(t, "the reader's topics", try(listAs("reader")).must(t), []client.TopicSummary{orders})
	equal(t, "the administrator sees orders", slices.Contains(try(listAs("root")).must(t), orders), true)

	root := connect(t, a.as(t, at, "root@"+tenant.Key))
	users := 2
	if level >= feature.HostPermissions {
		users += 2 // those of writeConfinement
	}
	equal(t, "users", len(try(root.admin.ListUsers(root.ctx)).must(t)), users)
	equal(t, "ACLs", try(root.admin.ListACLs(root.ctx, client.ACL{})).must(t), aclsOf("reader"))
	equal(t, "records", valuesOf(root.read("orders", 0, false)), []string{tenant.Name})
	for _, k := range tenantKinds {
		if k.since <= level {
			t.Run(k.name, func(t *testing.T) { k.check(connect(t, root.at), k.name) })
		}
	}
	if level >= feature.HostPermissions {
		t.Run("confined", func(t *testing.T) { checkConfinement(connect(t, root.at)) })
		checkPasswordSetByTag(connect(t, root.at), listAs)
	}
}

// The copy "killed" has one tenant in snapshots and one in logs.
func TestTenantFixtures(t *testing.T) {
	t.Parallel()
	files := try(filepath.Glob(tenantFixtures + "/*.zip")).must(t)
	equal(t, "there are fixtures", len(files) > 0, true)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) { testTenantFixture(t, file) })
	}
}

func testTenantFixture(t *testing.T, file string) {
	tlsDir, config := certificates(t)
	data, m := openFixture(t, file, "killed")
	b := startWithStore(t, file, "killed", func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = tlsDir, []api.Principal{{Type: api.UserPrincipal, Name: "admin"}}
		ok(t, os.CopyFS(cfg.DataDir, data))
	}).Broker(1)
	ca := authority(filepath.Dir(tlsDir))
	at := addresses{b.GRPCAddr(), b.KafkaAddr(), b.SQSAddr(), b.PubSubAddr(), b.Addr("amqp"), b.Addr, config}
	s := connect(t, ca.as(t, at, "admin"))
	s.eventually("the cluster is healthy", func() bool { return len(try(s.admin.Status(s.ctx)).must(t).Problems) == 0 })
	equal(t, "topics of the default tenant", len(try(s.admin.ListTopics(s.ctx, false)).must(t)), 0)
	tenants := try(s.admin.ListTenants(s.ctx)).must(t)
	equal(t, "tenants", len(tenants), len(copies))
	for _, tenant := range tenants {
		t.Run(tenant.Name, func(t *testing.T) { ca.checkTenant(t, at, tenant, m.Level) })
	}
}
