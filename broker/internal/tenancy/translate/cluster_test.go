package translate_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

// user is "ada" of one tenant. Its mark is in everything that it writes.
type user struct {
	*testing.T
	ctx                  context.Context
	broker               *broker.Broker
	key                  tenancy.Key
	mark, login          string
	certified, anonymous *tls.Config
	native               *client.Client
	admin                *client.Admin // of the tenant, or a super user
	all                  []*user
}

// TestTenantsUseTheSameNames has two tenants and the default tenant write under the same names, and then read.
func TestTenantsUseTheSameNames(t *testing.T) {
	users := start(t)
	for _, p := range []struct {
		name        string
		write, read func(*user)
	}{
		{"kafka", (*user).kafkaWrite, (*user).kafkaRead},
		{"kafka IDs", (*user).kafkaSessions, (*user).kafkaTopicIDs},
		{"streams groups", (*user).streamsGroupWrite, (*user).streamsGroupRead},
		{"grpc", (*user).grpcWrite, (*user).grpcRead},
		{"sqs", (*user).sqsWrite, (*user).sqsRead},
		{"pubsub", (*user).pubsubWrite, (*user).pubsubRead},
		{"amqp", (*user).amqpWrite, (*user).amqpRead},
		{"http", (*user).httpWrite, (*user).httpRead},
		{"administration", (*user).importDefinitions, (*user).administer},
		{"console", (*user).console, (*user).metrics},
	} {
		t.Run(p.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
			defer cancel()
			for _, u := range users {
				u.T, u.ctx = t, ctx
			}
			for _, step := range []func(*user){p.write, p.read} {
				for _, u := range users {
					step(u)
				}
			}
		})
	}
}

func start(t *testing.T, tune ...func(*broker.Config)) []*user {
	dir, setup := t.TempDir(), &user{T: t}
	ca, _, err := secure.OpenAuthority(dir)
	setup.must(err)
	setup.must(ca.IssueBroker(filepath.Join(dir, "1"), "1", nil, time.Hour))
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = filepath.Join(dir, "1"), []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
		for _, name := range []string{"kafka", "sqs", "pubsub", "metrics", "rabbitmq-http", "http"} {
			setup.must(cfg.SetOption(name+"-addr", "127.0.0.1:0"))
		}
		setup.must(cfg.SetOption("console", "full"))
		for _, f := range tune {
			f(cfg)
		}
	}})
	b := c.Broker(1)
	connect := func(name string) *client.Client {
		cl, err := client.New([]string{b.GRPCAddr()}, client.WithTLSDir(filepath.Join(dir, name)))
		setup.must(err)
		t.Cleanup(func() { _ = cl.Close() })
		return cl
	}
	engine := &tenantstore.Engine{Route: inspect.Of(b).Route, Secured: true, Now: time.Now}
	users := []*user{{mark: "ordinary"}, {mark: "acme"}, {mark: "globex"}}
	for i, u := range users {
		u.T, u.broker, u.all, u.login = t, b, users, "ada"
		subject, admin := "ada", "1"
		if i > 0 {
			c.Eventually("a tenant", func() error {
				tenant, err := engine.Create(t.Context(), tenancy.CreateRequest{Name: u.mark, Admin: "root"})
				u.key = tenant.Key
				return err
			})
			u.login, subject, admin = "ada@"+u.mark, "ada@"+string(u.key), u.mark+"-root"
			u.must(ca.IssueClient(filepath.Join(dir, admin), "root@"+string(u.key), time.Hour))
		}
		u.admin = connect(admin).Admin()
		u.enrol(u.admin)
		u.must(ca.IssueClient(filepath.Join(dir, u.mark), subject, time.Hour))
		u.certified, err = client.LoadTLS(filepath.Join(dir, u.mark))
		u.must(err)
		u.native, u.anonymous = connect(u.mark), u.certified.Clone()
		u.anonymous.Certificates, u.anonymous.GetClientCertificate = nil, nil
	}
	return users
}

// enrol allows the user everything but changes of the cluster.
func (u *user) enrol(admin *client.Admin) {
	acls := []client.ACL{{Resource: "cluster", Name: api.ClusterName, Principal: "User:ada", Host: "*",
		Operation: "describe"}}
	for _, resource := range []string{"topic", "group", "transactional-id"} {
		acls = append(acls, client.ACL{Resource: resource, Name: "*", Principal: "User:ada", Host: "*", Operation: "all"})
	}
	u.must(errors.Join(admin.SetPassword(u.Context(), "ada", u.mark), admin.CreateACLs(u.Context(), acls...)))
}

func (u *user) must(err error) {
	u.Helper()
	if err != nil {
		u.Fatalf("%s: %v", u.mark, err)
	}
}

// ok checks that a call succeeds, and that its result shows neither another tenant nor a stored name.
func (u *user) ok(result any, err error) string {
	u.Helper()
	u.must(err)
	text := fmt.Sprintf("%+v", result)
	for _, other := range u.all {
		secret := other.mark
		if other == u {
			secret = string(u.key)
		}
		if at := strings.Index(text, secret); secret != "" && at >= 0 {
			u.Errorf("%s sees %.200s", u.mark, text[max(0, at-100):])
		}
	}
	return text
}

func (u *user) has(text, want string) {
	u.Helper()
	if !strings.Contains(text, want) {
		u.Errorf("%s misses %q in %.600s", u.mark, want, text)
	}
}

func (u *user) request(protocol, method, path, body string, header http.Header) (string, error) {
	url := "https://" + u.broker.Addr(protocol) + path
	req, err := http.NewRequestWithContext(u.ctx, method, url, strings.NewReader(body))
	u.must(err)
	req.Header = header
	resp, err := (&http.Transport{TLSClientConfig: u.certified, DisableKeepAlives: true}).RoundTrip(req)
	u.must(err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", path, resp.Status, answer)
	}
	return string(answer), err
}

func (u *user) get(protocol, path string) (string, error) {
	return u.request(protocol, http.MethodGet, path, "", http.Header{})
}
