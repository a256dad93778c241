package e2e

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

// amqp10Cluster has three secured brokers.
type amqp10Cluster struct {
	*brokertest.Cluster
	admin *client.Admin
	// The operator's certificate, and none.
	certified, uncertified *tls.Config
}

func TestAMQP10(t *testing.T) {
	c := startAMQP10(&amqp10Fixture{T: t})
	t.Run("all", func(t *testing.T) {
		var running sync.WaitGroup // the subtests mostly wait, so they need not take turns at the processors
		defer running.Wait()
		for name, test := range map[string]func(*amqp10Fixture){
			"bodies": testBodies, "outcomes": testOutcomes, "settle modes": testSettleModes, "drain": testDrain,
			"selectors": testSelectors, "subscriptions": testAMQP10Subscriptions, "replies": testReplies,
			"delay":     testDelay,
			"addresses": testAddresses, "pipelining": testPipelining, "sizes": testSizes, "logins": testLogins,
			"ACLs": testACLs, "tenants": testTenants, "window": testWindow, "transactions": testAMQP10Transactions,
			"bad frames": testBadFrames, "bad messages": testBadMessages, "open": testOpen, "browser": testBrowser,
			"mutations": testMutations, "dropped messages": testDroppedMessages,
		} {
			running.Go(func() { c.run(t, name, test) })
		}
	})
	c.run(t, "failover", testFailover)
}

func startAMQP10(t *amqp10Fixture) *amqp10Cluster {
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	t.must(err)
	super := []api.Principal{{Type: api.UserPrincipal, Name: "operator"}}
	for _, id := range []string{"1", "2", "3"} {
		t.must(ca.IssueBroker(filepath.Join(dir, id), id, nil, time.Hour))
		super = append(super, api.Principal{Type: api.UserPrincipal, Name: "broker-" + id})
	}
	c := new(amqp10Cluster)
	c.Cluster = brokertest.Start(t.T, brokertest.Options{Brokers: 3, AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = filepath.Join(dir, fmt.Sprint(cfg.ID)), super
		cfg.AutoBalanceLeaders = false // a change of leader may repeat a dead letter
	}})
	t.must(ca.IssueClient(filepath.Join(dir, "operator"), "operator", time.Hour))
	c.certified, err = client.LoadTLS(filepath.Join(dir, "operator"))
	t.must(err)
	c.uncertified = c.certified.Clone()
	c.uncertified.Certificates, c.uncertified.GetClientCertificate = nil, nil
	cl, err := client.New([]string{c.Broker(1).GRPCAddr()}, client.WithTLS(c.certified))
	t.must(err)
	t.Cleanup(func() { _ = cl.Close() })
	c.admin = cl.Admin()
	c.Eventually("the feature level", func() error {
		_, err := c.admin.CreateTenant(t.Context(), client.TenantSpec{Name: "acme", Admin: "ada", Password: "secret"})
		return err
	})
	t.must(c.admin.SetPassword(t.Context(), "grace", "secret"))
	t.must(c.admin.CreateACLs(t.Context(),
		client.ACL{Resource: "topic", Name: "grace", Prefixed: true, Principal: "User:grace", Host: "*", Operation: "all"},
		client.ACL{Resource: "group", Name: "*", Principal: "User:grace", Host: "*", Operation: "all"}))
	for _, id := range c.Running() {
		c.Broker(id).SyncMetadata(t.Context())
	}
	return c
}

// amqp10Fixture is one test's view of the cluster.
type amqp10Fixture struct {
	*testing.T
	c     *amqp10Cluster
	ctx   context.Context
	queue string // a name of its own
}

func (c *amqp10Cluster) run(t *testing.T, name string, test func(*amqp10Fixture)) {
	t.Run(name, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		test(&amqp10Fixture{t, c, ctx, strings.ReplaceAll(name, " ", "-")})
	})
}

func (t *amqp10Fixture) must(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (t *amqp10Fixture) equal(got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %.200v, want %.200v", fmt.Sprint(got), fmt.Sprint(want))
	}
}

func (t *amqp10Fixture) refused(err error, want amqp.ErrCond) {
	t.Helper()
	if e, ok := errors.AsType[*amqp.Error](err); !ok || e.Condition != want {
		t.Fatalf("got %v, want %s", err, want)
	}
}

func (t *amqp10Fixture) dial(id api.BrokerID, o amqp.ConnOptions) (*amqp.Session, error) {
	o.TLSConfig = cmp.Or(o.TLSConfig, t.c.certified).Clone()
	conn, err := amqp.Dial(t.ctx, "amqps://"+t.c.Broker(id).Addr("amqp"), &o)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn.NewSession(t.ctx, nil)
}

func (t *amqp10Fixture) session(id api.BrokerID) *amqp.Session {
	t.Helper()
	s, err := t.dial(id, amqp.ConnOptions{SASLType: amqp.SASLTypeExternal("")})
	t.must(err)
	return s
}

func (t *amqp10Fixture) sender(s *amqp.Session, address string) *amqp.Sender {
	t.Helper()
	sender, err := s.NewSender(t.ctx, address, nil)
	t.must(err)
	return sender
}

func (t *amqp10Fixture) receiver(s *amqp.Session, address string, o *amqp.ReceiverOptions) *amqp.Receiver {
	t.Helper()
	r, err := s.NewReceiver(t.ctx, address, o)
	t.must(err)
	return r
}

// send sends text messages, each with its text in the property "text".
func (t *amqp10Fixture) send(s *amqp.Session, address string, texts ...string) {
	t.Helper()
	sender := t.sender(s, address)
	for _, text := range texts {
		t.must(sender.Send(t.ctx, &amqp.Message{
			Header: &amqp.MessageHeader{Durable: true, Priority: 4},
			Value:  text, ApplicationProperties: map[string]any{"text": text},
		}, nil))
	}
}

func (t *amqp10Fixture) receive(r *amqp.Receiver, want string) *amqp.Message {
	t.Helper()
	m, err := r.Receive(t.ctx, nil)
	t.must(err)
	t.equal(m.Value, want)
	return m
}

func (t *amqp10Fixture) accept(r *amqp.Receiver, texts ...string) {
	t.Helper()
	for _, text := range texts {
		t.must(r.AcceptMessage(t.ctx, t.receive(r, text)))
	}
}

// holds checks all that the test's queue has ready, and removes it.
func (t *amqp10Fixture) holds(s *amqp.Session, texts ...string) {
	t.Helper()
	t.send(s, t.queue, "end")
	r := t.receiver(s, t.queue, nil)
	t.accept(r, append(texts, "end")...)
	t.must(r.Close(t.ctx))
}
