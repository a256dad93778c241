package access

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy/tenantstore"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// firstSteps has, for each protocol of each listener, a step that needs a login. It notes a refusal.
var firstSteps = map[string][]func(*trial){
	"grpc": {func(t *trial) {
		t.note(errorOf(pb.NewClusterClient(t.dialGRPC("grpc", t.certificate)).GetMetadata(t.ctx, &pb.GetMetadataRequest{})))
	}},
	"kafka": {func(t *trial) {
		t.note(errorOf(t.kafka(t.certificate).SeedBrokers()[0].Request(t.ctx, kmsg.NewPtrMetadataRequest())))
	}},
	"pubsub": {getting("pubsub", "/v1/projects/p/topics"), func(t *trial) {
		c := pubsubpb.NewPublisherClient(t.dialGRPC("pubsub", t.certificate))
		t.note(errorOf(c.ListTopics(t.ctx, &pubsubpb.ListTopicsRequest{Project: "projects/p"})))
	}},
	"console": {func(t *trial) {
		c := t.https("console")
		c.header.Set("Flotilla-Part", "1") // for a refusal in place of the login page
		t.note(errorOf(c.do("GET", "/topics", "")))
	}},
	"amqp": {
		func(t *trial) { t.keepOpen(t.openAMQP(t.certificate)) },
		func(t *trial) { t.keepOpen(t.openAMQP10()) },
	},
	"sqs":           {func(t *trial) { t.sqs("ListQueues", object{}) }},
	"kinesis":       {func(t *trial) { t.kinesis("ListStreams", object{}) }},
	"mqtt":          {func(t *trial) { t.device(packet.Login{}) }},
	"stomp":         {func(t *trial) { t.note(errorOf(t.openSTOMP(t.certificate))) }},
	"openwire":      {func(t *trial) { t.dialOpenWire() }},
	"pulsar":        {func(t *trial) { t.dialPulsar() }},
	"http":          {getting("http", "/v3/clusters")},
	"registry":      {getting("registry", "/subjects")},
	"iceberg":       {getting("iceberg", "/v1/config")},
	"rabbitmq-http": {getting("rabbitmq-http", "/api/whoami")},
	"pulsar-http":   {getting("pulsar-http", "/admin/v2/clusters")},
}

func getting(listener, target string) func(*trial) {
	return func(t *trial) { t.note(errorOf(t.https(listener).do("GET", target, ""))) }
}

func (t *trial) keepOpen(conn io.Closer, err error) {
	if t.note(err) {
		t.Cleanup(func() { _ = conn.Close() })
	}
}

// plaintextSuite has a broker whose listeners all accept both kinds of connection.
type plaintextSuite struct {
	admin    *client.Admin
	tenant   tenancy.Key
	auditLog string
}

func TestPlaintextListeners(t *testing.T) {
	t.Parallel()
	s := plaintextSuite{auditLog: filepath.Join(t.TempDir(), "audit.log")}
	b := startSecured(t, func(cfg *broker.Config) { cfg.AuditLog = s.auditLog })
	c, err := client.New([]string{b.Addr("grpc")}, client.WithTLS(b.root))
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	tenants := &tenantstore.Engine{Route: inspect.Of(b.Broker).Route, Secured: true, Now: time.Now}
	tenant, err := tenants.Create(t.Context(), tenancy.CreateRequest{Name: "acme", Admin: "owner"})
	must(t, err)
	s.admin, s.tenant = c.Admin(), tenant.Key

	cases := map[string]func(*trial){
		"quota": s.quota, "tenant": s.isolation, "audit of a denial": s.denial, "RabbitMQ's list": s.rabbitList,
		"queue URL": queueURLs, "cookies": consoleCookies, "metrics": metricsNeedACertificate,
	}
	for _, p := range frontend.All {
		if len(firstSteps[p.Name]) == 0 {
			t.Errorf("add the listener %s to firstSteps", p.Name)
		}
		for i, step := range firstSteps[p.Name] {
			cases[fmt.Sprint(p.Name, "/", i)] = func(t *trial) { s.logins(t, p, step) }
		}
	}
	for name, run := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(b.newTrial(t, path{}, aQueue, api.OpWrite))
		})
	}
}

// logins tries a certificate, and then without TLS nothing, a wrong password and the password of a tenant's user.
func (s plaintextSuite) logins(t *trial, p *server.Protocol, step func(*trial)) {
	step(t)
	must(t.T, t.failure)
	s.listed(t, t.own, "tls")

	user := s.joinTenant(t)
	right := t.plain
	for _, login := range []plainLogin{{}, {right.user, "wrong", "wrong"}} {
		t.plain = login
		step(t)
		if t.failure == nil {
			t.Fatalf("the login %+v was accepted", login)
		}
		t.failure = nil
	}
	s.audited(t, p.Listener, api.CodeAuthenticationFailed.String(), right.user)

	t.plain = right
	step(t)
	must(t.T, t.failure)
	s.listed(t, right.user, "none")
	s.audited(t, p.Listener, "login", "OK", "User:"+user)
}

// joinTenant continues without TLS, as a tenant's user who may use the name of the destination.
func (s plaintextSuite) joinTenant(t *trial) (user string) {
	user = s.tenant.Qualify(t.own)
	all := t.acl(api.OpAll, api.ResourceTopic, s.tenant.Qualify(t.name))
	all.Principal = "User:" + user
	t.withoutTLSAs(user).grant(all)
	return user
}

func (s plaintextSuite) listed(t *trial, user, encryption string) {
	t.Helper()
	t.poll(func() bool {
		list, err := s.admin.ListClientConnections(t.ctx, client.ClientConnectionFilter{User: user})
		must(t.T, err)
		for _, c := range list.Connections {
			if c.Encryption != encryption {
				t.Errorf("want the encryption %s: %+v", encryption, c)
			}
		}
		return len(list.Connections) > 0
	})
}

// audited waits for a line that has all of the values.
func (s plaintextSuite) audited(t *trial, values ...string) {
	t.Helper()
	t.poll(func() bool {
		log, err := os.ReadFile(s.auditLog)
		must(t.T, err)
		for line := range strings.Lines(string(log)) {
			if !slices.ContainsFunc(values, func(v string) bool { return !strings.Contains(line, `"`+v+`"`) }) {
				return true
			}
		}
		return false
	})
}

func (s plaintextSuite) denial(t *trial) {
	t.withoutTLS().sqs("SendMessage", object{"QueueUrl": t.name, "MessageBody": "a"})
	s.audited(t, "SQS", "REFUSED", "User:"+t.own, "topic "+t.name)
}

func (s plaintextSuite) isolation(t *trial) {
	t.grant(t.allowance)
	s.joinTenant(t)
	t.sqs("SendMessage", object{"QueueUrl": t.name, "MessageBody": "a"})
	if !strings.Contains(fmt.Sprint(t.failure), "QueueDoesNotExist") {
		t.Errorf("a tenant's user sends to a queue outside the tenant: %v", t.failure)
	}
}

type throttleHook struct{ atomic.Bool }

func (h *throttleHook) OnBrokerThrottle(kgo.BrokerMetadata, time.Duration, bool) { h.Store(true) }

func (s plaintextSuite) quota(t *trial) {
	t.withoutTLS().grant(t.allowance)
	must(t.T, s.admin.AlterQuota(t.ctx, client.Quota{User: t.own, Limits: map[string]float64{api.ProduceRate: 10_000}}))
	var throttled throttleHook
	k := t.kafka(nil, kgo.WithHooks(&throttled), kgo.ProducerBatchCompression(kgo.NoCompression()))
	t.poll(func() bool {
		t.produceWith(k, strings.Repeat("a", 110_000))
		must(t.T, t.failure)
		return throttled.Load()
	})
}

func (s plaintextSuite) rabbitList(t *trial) {
	certificate := t.certificate
	t.withoutTLS()
	for _, config := range []*tls.Config{certificate, nil} {
		t.dialAMQP(config)
		t.dialSTOMP(config)
	}
	list, err := s.admin.ListConnections(t.ctx, "/")
	must(t.T, err)
	byTLS := map[bool]int{}
	for _, c := range list {
		if c.User == t.own {
			byTLS[c.TLS]++
		}
	}
	if byTLS[true] != 2 || byTLS[false] != 2 {
		t.Errorf("want two connections of each kind: %v", byTLS)
	}
}

func queueURLs(t *trial) {
	for _, scheme := range []string{"https://", "http://"} {
		if reply := t.sqs("GetQueueUrl", object{"QueueName": t.name}); !strings.Contains(reply, scheme) {
			t.Errorf("want %s: %s, %v", scheme, reply, t.failure)
		}
		t.withoutTLS()
	}
}

func metricsNeedACertificate(t *trial) {
	_, err := t.withoutTLS().https("console").do("GET", "/metrics", "")
	if !strings.Contains(fmt.Sprint(err), "needs a client certificate") {
		t.Errorf("metrics without TLS: %v", err)
	}
}

func consoleCookies(t *trial) {
	t.certificate = &tls.Config{RootCAs: t.certificate.RootCAs}
	encrypted := t.https("console")
	plain := t.withoutTLS().https("console")
	for _, c := range []struct {
		name            string
		by              *httpClient
		origin          string
		secure, refused bool
	}{
		{name: "TLS", by: encrypted, secure: true},
		{name: "no TLS", by: plain, origin: plain.site},
		{name: "TLS up to a load balancer", by: plain, origin: encrypted.site, secure: true},
		{name: "a form of another site", by: plain, origin: "http://other.invalid", refused: true},
	} {
		req, err := http.NewRequestWithContext(t.ctx, "POST", c.by.site+"/login",
			strings.NewReader("password=secret&name="+t.own))
		must(t.T, err)
		req.Header = http.Header{"Origin": {c.origin}, "Content-Type": {"application/x-www-form-urlencoded"}}
		resp, err := c.by.client.Do(req)
		must(t.T, err)
		must(t.T, resp.Body.Close())
		cookies := resp.Cookies()
		if c.refused != (len(cookies) == 0) || !c.refused && cookies[0].Secure != c.secure {
			t.Errorf("%s: %s, %v", c.name, resp.Status, cookies)
		}
	}
}

func TestPlaintextOnlyWhereNamed(test *testing.T) {
	test.Parallel()
	b := startSecured(test, func(cfg *broker.Config) {
		cfg.KafkaListeners = []broker.KafkaListener{{Name: "HTTP", Addr: "127.0.0.1:0"}, {Name: "FAR", Addr: "127.0.0.1:0"}}
		cfg.PlaintextListeners = []broker.PlaintextListener{
			{Name: "HTTP", From: netip.MustParsePrefix("192.0.2.0/24")},
			{Name: "HTTP", From: netip.MustParsePrefix("127.0.0.0/8")},
			{Name: "FAR", From: netip.MustParsePrefix("192.0.2.0/24")},
		}
	})
	ctx, cancel := context.WithTimeout(test.Context(), patience)
	defer cancel()
	for name, addr := range b.KafkaListening() {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr.String())
		must(test, err)
		must(test, conn.SetDeadline(time.Now().Add(patience)))
		if err := askKafka(conn, &kmsg.ApiVersionsRequest{}); (err == nil) != (name == "HTTP") {
			test.Errorf("the Kafka listener %s without TLS: %v", name, err)
		}
		must(test, conn.Close())
	}
	c := (&trial{T: test, ctx: ctx, broker: b}).https("http")
	if resp, err := c.client.Get(c.site + "/v3/clusters"); err == nil {
		_ = resp.Body.Close()
		test.Errorf("the HTTP listener answers without TLS: %s", resp.Status)
	}
}
