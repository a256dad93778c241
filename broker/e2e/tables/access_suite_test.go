package tables

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

// TestAccess shares one secured broker, which has the tables orders and secret.
func TestAccess(t *testing.T) {
	dir, store := t.TempDir(), t.TempDir()
	authority, _, err := secure.OpenAuthority(dir)
	s := accessSuite{T: t, authority: authority, brokerTLS: filepath.Join(dir, "1")}
	s.must(err)
	s.must(authority.IssueBroker(s.brokerTLS, "1", nil, time.Hour))
	s.c = brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = s.brokerTLS, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
		cfg.ObjectStore.URL = "file://" + store
		s.must(cfg.SetOption("iceberg-addr", "127.0.0.1:0"))
	}})
	root := s.root()
	root.createTable("orders")
	root.createTable("secret")
	for _, test := range []struct {
		name string
		run  func(accessSuite)
	}{
		{"without Describe", testWithoutDescribe},
		{"without Read", testWithoutRead},
		{"revocation", testRevocation},
		{"resume and drop", testResumeAndDrop},
		{"settings", testSettings},
		{"names", testNames},
		{"pause", testPause},
		{"tenants", testTenants},
		{"a tenant's names", testNamesOfTenant},
		{"an operator's commands", testCommandsForOperator},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := s
			s.T, s.c.T = t, t
			test.run(s)
		})
	}
	s.c.T = t
}

// accessSuite is a test with its cluster.
type accessSuite struct {
	*testing.T
	c         *brokertest.Cluster
	authority *secure.Authority
	brokerTLS string
}

func (s accessSuite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// user logs in with a client certificate. It keeps its connection to the catalog between requests.
type user struct {
	s       accessSuite
	name    string
	client  *client.Client
	admin   *client.Admin
	catalog *http.Client
}

func (s accessSuite) userIn(tlsDir, name string) user {
	s.Helper()
	config, err := client.LoadTLS(tlsDir)
	s.must(err)
	config.ServerName = "127.0.0.1"
	catalog := &http.Client{Transport: &http.Transport{TLSClientConfig: config}, Timeout: brokertest.Patience}
	cl, err := client.New([]string{s.c.Broker(1).GRPCAddr()}, client.WithTLSDir(tlsDir))
	s.must(err)
	s.Cleanup(func() {
		catalog.CloseIdleConnections()
		_ = cl.Close()
	})
	return user{s, name, cl, cl.Admin(), catalog}
}

// root returns a super user.
func (s accessSuite) root() user { return s.userIn(s.brokerTLS, "broker-1") }

// user returns a new user without permissions.
func (s accessSuite) user(name string) user {
	s.Helper()
	dir := s.TempDir()
	s.must(s.authority.IssueClient(dir, name, time.Hour))
	return s.userIn(dir, name)
}

// tenant creates a tenant and returns its administrator.
func (s accessSuite) tenant(name string) (owner user, prefix string) {
	s.Helper()
	_, err := s.root().admin.CreateTenant(s.Context(), client.TenantSpec{Name: name, Admin: "owner"})
	s.must(err)
	key := inspect.Of(s.c.Broker(1)).Route.Metadata.Latest().Tenants[name].Key
	return s.user("owner@" + string(key)), key.Prefix()
}

func (u user) allow(op api.Operation, topic string) {
	u.s.Helper()
	u.allowOn(op, api.ResourceTopic, topic)
}

func (u user) allowOn(op api.Operation, kind api.ResourceType, name string) {
	u.s.Helper()
	acl := api.ACL{Type: kind, Name: name, Pattern: api.PatternLiteral, Principal: "User:" + u.name,
		Host: "*", Operation: op, Permission: api.Allow}
	u.s.must(errors.Join(u.s.c.Broker(1).CreateACLs(u.s.Context(), []api.ACL{acl})...))
}

func (u user) revoke(op api.Operation, topic string) {
	u.s.Helper()
	filter := api.ACLFilter{Type: api.ResourceTopic, Name: &topic, Pattern: api.PatternLiteral,
		Principal: new("User:" + u.name), Operation: op, Permission: api.Allow}
	_, err := u.s.c.Broker(1).DeleteACLs(u.s.Context(), []api.ACLFilter{filter})
	u.s.must(err)
}

// createTable makes a topic with one record, and waits until its table has the row.
func (u user) createTable(topic string) {
	u.s.Helper()
	_, err := u.admin.CreateTopic(u.s.Context(), client.TopicSpec{Name: topic, Partitions: 1,
		Settings: map[string]string{"iceberg.mode": "raw", "iceberg.commit.ms": "100"}})
	u.s.must(err)
	producer, err := u.client.NewProducer()
	u.s.must(err)
	u.s.must(producer.Produce(u.s.Context(), &client.Record{Topic: topic, Value: []byte("v")}))
	u.s.must(producer.Close(u.s.Context()))
	u.s.c.Eventually("the table of "+topic, func() error {
		t, err := u.admin.DescribeTable(u.s.Context(), topic)
		if err == nil && (!t.Exists || t.Rows != 1) {
			return fmt.Errorf("the table is %+v", t)
		}
		return err
	})
}

// asks returns the body of the catalog's response to a path below /v1/namespaces, which must have the status.
func (u user) asks(method, path string, status int) string {
	u.s.Helper()
	url := "https://" + u.s.c.Broker(1).Addr("iceberg") + "/v1/namespaces" + path
	req, err := http.NewRequestWithContext(u.s.Context(), method, url, nil)
	u.s.must(err)
	resp, err := u.catalog.Do(req)
	u.s.must(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	u.s.must(err)
	if resp.StatusCode != status {
		u.s.Fatalf("%s: %s %s: status %d, want %d: %s", u.name, method, path, resp.StatusCode, status, body)
	}
	return string(body)
}

// lists checks that the catalog and the gRPC API list exactly these tables.
func (u user) lists(namespace string, want ...string) {
	u.s.Helper()
	var page struct{ Identifiers []struct{ Name string } }
	u.s.must(json.Unmarshal([]byte(u.asks(http.MethodGet, "/"+namespace+"/tables", http.StatusOK)), &page))
	list, err := u.admin.ListTables(u.s.Context())
	u.s.must(err)
	var inCatalog, inAPI []string
	for _, t := range page.Identifiers {
		inCatalog = append(inCatalog, t.Name)
	}
	for _, t := range list.Tables {
		inAPI = append(inAPI, t.Topic)
	}
	if !slices.Equal(inCatalog, want) || !slices.Equal(inAPI, want) || list.Namespace != namespace {
		u.s.Errorf("%s sees %q in the catalog and %q of %s in the API, want %q of %s", u.name, inCatalog, inAPI,
			list.Namespace, want, namespace)
	}
}

// fails checks the code of a call's error.
func (u user) fails(what string, err error, code client.Code) {
	u.s.Helper()
	if !errors.Is(err, code) {
		u.s.Errorf("%s: %s: got %v, want %v", u.name, what, err, code)
	}
}
