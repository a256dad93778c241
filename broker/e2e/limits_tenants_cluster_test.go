package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/awsjson"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

// tenantCluster has three secured brokers with all listeners.
type tenantCluster struct {
	*brokertest.Cluster
	operator    *client.Admin
	operatorTLS *tls.Config
	certify     func(testing.TB, string) *tls.Config
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startForTenants(t testing.TB) *tenantCluster {
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	must(t, err)
	super := []api.Principal{{Type: api.UserPrincipal, Name: "operator"}}
	for _, id := range []string{"1", "2", "3"} {
		must(t, ca.IssueBroker(filepath.Join(dir, id), id, nil, time.Hour))
		super = append(super, api.Principal{Type: api.UserPrincipal, Name: "broker-" + id})
	}
	c := &tenantCluster{certify: func(t testing.TB, name string) *tls.Config {
		must(t, ca.IssueClient(filepath.Join(dir, name), name, time.Hour))
		cfg, err := client.LoadTLS(filepath.Join(dir, name))
		must(t, err)
		return cfg
	}}
	c.Cluster = brokertest.Start(t, brokertest.Options{Brokers: 3, AMQP: true, Tune: func(cfg *broker.Config) {
		cfg.TLSDir, cfg.SuperUsers = filepath.Join(dir, fmt.Sprint(cfg.ID)), super
		cfg.Seams.RetentionEvery = time.Second
		for _, name := range []string{"kafka", "sqs", "pubsub", "metrics"} {
			must(t, cfg.SetOption(name+"-addr", "127.0.0.1:0"))
		}
		must(t, cfg.SetOption("console", "full"))
	}})
	c.operatorTLS = c.certify(t, "operator")
	c.operator = c.connect(t, c.operatorTLS).Admin()
	c.Eventually("the feature level", func() error {
		_, err := c.operator.CreateTenant(t.Context(), client.TenantSpec{Name: "idle"})
		return err
	})
	return c
}

func (c *tenantCluster) connect(t testing.TB, cfg *tls.Config, opts ...client.Option) *client.Client {
	cl, err := client.New([]string{c.Broker(1).GRPCAddr()}, append(opts, client.WithTLS(cfg))...)
	must(t, err)
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}

// tenant acts as a tenant's administrator.
type tenant struct {
	testing.TB
	c                    *tenantCluster
	ctx                  context.Context
	name                 string
	certified, anonymous *tls.Config
}

func (c *tenantCluster) tenant(t testing.TB, name string, limits client.TenantResources) *tenant {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	made, err := c.operator.CreateTenant(ctx, client.TenantSpec{Name: name, Limits: limits, Admin: "ada", Password: name})
	must(t, err)
	for _, id := range c.Running() {
		c.Broker(id).SyncMetadata(ctx)
	}
	u := &tenant{TB: t, c: c, ctx: ctx, name: name, certified: c.certify(t, "ada@"+made.Key)}
	u.anonymous = u.certified.Clone()
	u.anonymous.Certificates, u.anonymous.GetClientCertificate = nil, nil
	return u
}

func (u *tenant) ok(_ any, err error) {
	u.Helper()
	must(u, err)
}

func (u *tenant) await(what string, ok func() bool) {
	u.Helper()
	for !ok() {
		select {
		case <-u.ctx.Done():
			u.Fatalf("timed out waiting for %s", what)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// awaitUsage waits until all brokers agree.
func (u *tenant) awaitUsage(ok func(client.TenantResources) bool) {
	u.Helper()
	for _, id := range u.c.Running() {
		u.await("the usage", func() bool {
			list, err := u.c.Broker(id).ListTenants(u.ctx, struct{}{})
			must(u, err)
			for _, t := range list {
				if t.Name == u.name {
					return ok(client.TenantResources(t.Usage))
				}
			}
			return false
		})
	}
}

// createTopic creates "events", whose partitions have different leaders.
func (u *tenant) createTopic() *client.Client {
	cl := u.c.connect(u, u.certified)
	u.ok(cl.Admin().CreateTopic(u.ctx, client.TopicSpec{Name: "events", Partitions: 3, ReplicationFactor: 3}))
	return cl
}

func (u *tenant) kafka(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(u.c.Broker(1).Addr("kafka")), kgo.DialTLSConfig(u.anonymous),
		kgo.SASL(scram.Auth{User: "ada@" + u.name, Pass: u.name}.AsSha256Mechanism()), kgo.DefaultProduceTopic("events"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0), kgo.MetadataMinAge(100*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))...)
	must(u, err)
	u.Cleanup(cl.Close)
	return cl
}

// produce writes n records of 10 kB to the three partitions in turn.
func (u *tenant) produce(cl *kgo.Client, n int) error {
	for i := range n {
		r := &kgo.Record{Partition: int32(i % 3), Value: make([]byte, 10_000)}
		if err := cl.ProduceSync(u.ctx, r).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

func (u *tenant) consume(n int) {
	cl := u.kafka(kgo.ConsumeTopics("events"), kgo.FetchMaxBytes(20_000))
	for n > 0 {
		fetches := cl.PollFetches(u.ctx)
		must(u, fetches.Err())
		n -= fetches.NumRecords()
	}
}

func (u *tenant) amqp(id api.BrokerID) (*amqp.Connection, error) {
	conn, err := amqp.DialConfig("amqps://"+u.c.Broker(id).Addr("amqp"), amqp.Config{TLSClientConfig: u.anonymous.Clone(),
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "ada@" + u.name, Password: u.name}}})
	if err == nil {
		u.Cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

// channel declares the durable queue "inbox".
func (u *tenant) channel() *amqp.Channel {
	conn, err := u.amqp(1)
	must(u, err)
	ch, err := conn.Channel()
	must(u, err)
	u.ok(ch.QueueDeclare("inbox", true, false, false, false, nil))
	return ch
}

func (u *tenant) request(as *tls.Config, protocol, route, body string, header http.Header) (string, error) {
	method, path, _ := strings.Cut(route, " ")
	url := "https://" + u.c.Broker(1).Addr(protocol) + path
	req, err := http.NewRequestWithContext(u.ctx, method, url, strings.NewReader(body))
	must(u, err)
	req.Header = header
	resp, err := (&http.Transport{TLSClientConfig: as, DisableKeepAlives: true}).RoundTrip(req)
	must(u, err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, answer)
	}
	return string(answer), err
}

// sqs calls an action on the queue "work".
func (u *tenant) sqs(action, body string) error {
	body = strings.Replace(body, "QUEUE", `"QueueUrl":"https://`+u.c.Broker(1).Addr("sqs")+`/000000000000/work"`, 1)
	_, err := u.request(u.certified, "sqs", "POST /", body, awsjson.SQS.Header(action))
	return err
}

// pubsub calls a method of the topic "news".
func (u *tenant) pubsub(method, verb, body string) error {
	_, err := u.request(u.certified, "pubsub", method+" /v1/projects/p/topics/news"+verb, body,
		http.Header{"Content-Type": {"application/json"}})
	return err
}

func (u *tenant) has(got any, want string) {
	u.Helper()
	if text := fmt.Sprint(got); !strings.Contains(text, want) {
		u.Errorf("want %q in %.600s", want, text)
	}
}
