package console

import (
	"crypto/tls"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m, leaks.OfBrokers()...) }

// cases share one cluster, and run in the order of their names. Each file adds its own in an init function, and uses
// names for its topics and users that no other file uses.
var cases = map[string]func(suite){}

func TestConsole(t *testing.T) {
	shared := start(t, 1)
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) {
			s := shared
			s.T, s.c.T = t, t
			cases[name](s)
		})
	}
	shared.c.T = t
}

// suite is a test with its cluster.
type suite struct {
	*testing.T
	c         *brokertest.Cluster
	b         *broker.Broker // broker 1, whose methods check no ACLs
	admin     *client.Admin  // of a super user
	auditLog  string         // the path of broker 1's audit log
	authority *secure.Authority
	dir       string
}

// start runs a secured cluster with all listeners, audit logs and an object store in a directory.
func start(t *testing.T, brokers int) suite {
	s := suite{T: t, dir: t.TempDir()}
	var err error
	s.authority, _, err = secure.OpenAuthority(s.dir)
	s.must(err)
	var superUsers []api.Principal
	for i := range brokers {
		id := strconv.Itoa(i + 1)
		s.must(s.authority.IssueBroker(filepath.Join(s.dir, id), id, nil, time.Hour))
		superUsers = append(superUsers, api.Principal{Type: api.UserPrincipal, Name: "broker-" + id})
	}
	store := t.TempDir()
	s.c = brokertest.Start(t, brokertest.Options{Brokers: brokers, Tune: func(cfg *broker.Config) {
		for _, p := range frontend.All {
			if p.Name != "grpc" {
				s.must(cfg.SetOption(p.AddrOption(), "127.0.0.1:0"))
			}
		}
		s.must(cfg.SetOption("console", "full"))
		cfg.MetricsAddr, cfg.AutoBalanceLeaders = "127.0.0.1:0", false
		cfg.TLSDir, cfg.SuperUsers = filepath.Join(s.dir, strconv.Itoa(int(cfg.ID))), superUsers
		cfg.AuditLog = cfg.TLSDir + ".audit"
		cfg.ObjectStore.URL = "file://" + store
	}})
	s.b, s.auditLog = s.c.Broker(1), filepath.Join(s.dir, "1.audit")
	s.admin = s.root().client().Admin()
	return s
}

func (s suite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s suite) ok(_ any, err error) {
	s.Helper()
	s.must(err)
}

// user logs in with a client certificate.
type user struct {
	s         suite
	principal api.Principal
	tlsDir    string
	tls       *tls.Config // for any listener
}

func (s suite) userIn(tlsDir, storedName string) user {
	s.Helper()
	config, err := client.LoadTLS(tlsDir)
	s.must(err)
	config.ServerName = "127.0.0.1"
	return user{s: s, principal: api.Principal{Type: api.UserPrincipal, Name: storedName}, tlsDir: tlsDir, tls: config}
}

// root returns a super user.
func (s suite) root() user {
	s.Helper()
	return s.userIn(filepath.Join(s.dir, "1"), "broker-1")
}

// user returns a new user of the default tenant with some permissions.
func (s suite) user(name string, permissions ...api.ACL) user {
	s.Helper()
	dir := s.TempDir()
	s.must(s.authority.IssueClient(dir, name, time.Hour))
	u := s.userIn(dir, name)
	for _, acl := range permissions {
		acl.Principal = u.principal.String()
		s.must(errors.Join(s.b.CreateACLs(s.Context(), []api.ACL{acl})...))
	}
	return u
}

// allow returns a permission for suite.user. A name that ends in "*" is a prefix, and "*" alone matches all names.
func allow(operation api.Operation, resource api.ResourceType, name string) api.ACL {
	acl := api.ACL{Type: resource, Name: name, Pattern: api.PatternLiteral, Host: "*", Operation: operation,
		Permission: api.Allow}
	if prefix, ok := strings.CutSuffix(name, "*"); ok && prefix != "" {
		acl.Name, acl.Pattern = prefix, api.PatternPrefixed
	}
	return acl
}

// tenant creates a tenant and returns its administrator, whose name is "owner".
func (s suite) tenant(name string) user {
	s.Helper()
	s.ok(s.admin.CreateTenant(s.Context(), client.TenantSpec{Name: name, Admin: "owner"}))
	key := inspect.Of(s.b).Route.Metadata.Latest().Tenants[name].Key
	dir := s.TempDir()
	s.must(s.authority.IssueClient(dir, "owner@"+string(key), time.Hour))
	return s.userIn(dir, key.Qualify("owner"))
}

// client returns a new Go client of the user. It is closed with the test.
func (u user) client() *client.Client {
	u.s.Helper()
	cl, err := client.New([]string{u.s.b.GRPCAddr()}, client.WithTLSDir(u.tlsDir))
	u.s.must(err)
	u.s.Cleanup(func() { _ = cl.Close() })
	return cl
}

// broker returns broker 1 as a front end sees it for the user: ACLs and the tenant apply.
func (u user) broker() api.Broker {
	return inspect.Of(u.s.b).Access("grpc")(api.Caller{Principal: u.principal, Host: "127.0.0.1"})
}
