package linetest

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

// This is the registry line.
func init() { frontend.All = append(frontend.All, Protocol) }

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// start runs a broker with all protocols on free ports, and creates the topic orders.
func start(t *testing.T, tune func(*broker.Config)) *broker.Broker {
	t.Helper()
	cfg := broker.DefaultConfig()
	cfg.ID, cfg.DataDir, cfg.BootstrapExpect, cfg.Timing.FastGossip = 1, t.TempDir(), 1, true
	must(t, cfg.UseDevPorts(0, 0))
	tune(&cfg)
	b, err := broker.New(cfg)
	must(t, err)
	must(t, b.Start(t.Context()))
	t.Cleanup(b.Kill)
	select {
	case <-b.Ready():
	case <-time.After(brokertest.Patience):
		t.Fatal("the broker is not ready")
	}
	_, err = b.CreateTopic(t.Context(), api.CreateTopicRequest{Name: "orders", Partitions: 1, ReplicationFactor: 1})
	must(t, err)
	return b
}

// dialAs connects as a load balancer does for a client at host.
func dialAs(t *testing.T, addr, host string) net.Conn {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	must(t, err)
	t.Cleanup(func() { _ = nc.Close() })
	_, err = fmt.Fprintf(nc, "PROXY TCP4 %s 127.0.0.1 4000 5000\r\n", host)
	must(t, err, nc.SetDeadline(time.Now().Add(brokertest.Patience)))
	return nc
}

var loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}

// expect sends a line. If want is empty, the broker must close the connection.
func expect(t *testing.T, nc net.Conn, line, want string) {
	t.Helper()
	_, _ = fmt.Fprintln(nc, line)
	got, err := bufio.NewReader(nc).ReadString('\n')
	if strings.TrimSpace(got) != want || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("%.30s: got %q (%v), want %q", line, got, err, want)
	}
}

// spans is a trace collector that keeps the names of spans.
type spans struct {
	collector.UnimplementedTraceServiceServer
	names sync.Map
}

func (s *spans) Export(
	_ context.Context, req *collector.ExportTraceServiceRequest,
) (*collector.ExportTraceServiceResponse, error) {
	for _, r := range req.ResourceSpans {
		for _, scope := range r.ScopeSpans {
			for _, span := range scope.Spans {
				s.names.Store(span.Name, true)
			}
		}
	}
	return &collector.ExportTraceServiceResponse{}, nil
}

func collect(t *testing.T) (_ *spans, url string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	found, server := &spans{}, grpc.NewServer()
	collector.RegisterTraceServiceServer(server, found)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	return found, "http://" + l.Addr().String()
}

// The protocol has no code for TLS, revocation, ACLs, audit, traces or PROXY headers, and one call each for the rest.
func TestNewProtocolGetsThePlatform(t *testing.T) {
	dir := t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	must(t, err)
	must(t, ca.IssueBroker(dir+"/1", "1", nil, time.Hour), ca.IssueClient(dir+"/alice", "alice", time.Hour))
	certified, err := client.LoadTLS(dir + "/alice")
	must(t, err)
	certified.ServerName = "127.0.0.1"
	traces, url := collect(t)
	b := start(t, func(c *broker.Config) {
		c.TLSDir, c.BootstrapPassword, c.AuditLog = dir+"/1", "a long password", dir+"/audit.log"
		c.Traces, c.TracesRatio, c.TrustedProxies = url, 1, loopback
		c.PlaintextListeners = []broker.PlaintextListener{ // the load balancer's own address admits none of its clients
			{Name: "line", From: loopback[0]}, {Name: "line", From: netip.MustParsePrefix("192.0.2.9/32")}}
		must(t, c.SetOption("line-max-bytes", "2000"))
	})
	addr := b.Addr("line")
	if line := broker.ReadyLine(b); !strings.HasSuffix(line, " line="+addr) {
		t.Errorf("the ready line is %q", line)
	}
	refused := func(code api.Code) string { return "ERR " + code.String() }
	expect(t, dialAs(t, addr, "192.0.2.1"), "PUT orders without TLS", "")
	plain := dialAs(t, addr, "192.0.2.9")
	expect(t, plain, "PUT orders a", refused(api.CodeAuthenticationFailed))
	expect(t, plain, "LOGIN admin a long password", "OK")

	admin := tls.Client(dialAs(t, addr, "192.0.2.1"), &tls.Config{RootCAs: certified.RootCAs, ServerName: "127.0.0.1"})
	expect(t, admin, "LOGIN admin wrong", refused(api.CodeAuthenticationFailed))
	expect(t, admin, "PUT orders a", refused(api.CodeAuthenticationFailed))
	expect(t, admin, "LOGIN admin a long password", "OK")
	expect(t, admin, "PUT orders a", "OK")
	must(t, b.AlterUser(t.Context(),
		api.AlterUserRequest{Name: "admin", Remove: []api.Mechanism{api.ScramSHA256, api.ScramSHA512}}))
	if _, err := admin.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the connection of a deleted user: %v", err)
	}

	must(t, b.CreateACLs(t.Context(), []api.ACL{{Type: api.ResourceTopic, Name: "orders", Pattern: api.PatternLiteral,
		Principal: "User:alice", Host: "192.0.2.1", Operation: api.OpWrite, Permission: api.Allow}})...)
	alice := tls.Client(dialAs(t, addr, "192.0.2.1"), certified)
	elsewhere := tls.Client(dialAs(t, addr, "192.0.2.2"), certified)
	expect(t, alice, "PUT orders b", "OK")
	expect(t, elsewhere, "PUT orders b", refused(api.CodeTopicNotAuthorized))
	expect(t, elsewhere, "PUT orders "+strings.Repeat("x", 2000), "")

	must(t, b.AlterQuotas(t.Context(), []api.QuotaChange{{Entity: api.QuotaEntity{User: api.QuotaName{Name: "alice"}},
		Set: map[string]float64{api.ProduceRate: 10}}}, false)...)
	expect(t, alice, "PUT orders "+strings.Repeat("x", 1900), "OK")
	expect(t, alice, "PUT orders c", refused(api.CodeThrottled))

	scrape := tls.Client(dialAs(t, b.MetricsAddr(), "192.0.2.3"), certified)
	_, _ = fmt.Fprint(scrape, "GET /metrics HTTP/1.0\r\n\r\n")
	metrics, err := io.ReadAll(scrape)
	must(t, err)
	for _, want := range []string{
		`flotilla_request_duration_seconds_count{api="PUT",listener="line"} 5`, `flotilla_connections{listener="line"}`,
		`flotilla_operations_total{listener="line"`, `flotilla_recovered_panics_total{task="line"} 0`,
	} {
		if !strings.Contains(string(metrics), want) {
			t.Errorf("the metrics lack %s", want)
		}
	}

	must(t, b.Shutdown(t.Context())) // flushes the spans and the audit log
	expect(t, alice, "PUT orders d", "")
	if _, ok := traces.names.Load("append orders"); !ok {
		t.Error("the appends have no span")
	}
	audit, err := os.ReadFile(dir + "/audit.log")
	if !slices.ContainsFunc(strings.Split(string(audit), "\n"), func(event string) bool {
		return strings.Contains(event, `"LINE"`) && strings.Contains(event, `"192.0.2.2"`) &&
			strings.Contains(event, "orders")
	}) {
		t.Errorf("the audit log lacks the refusal (%v):\n%s", err, audit)
	}
}

func TestNewProtocolIsConfigured(t *testing.T) {
	cfg := broker.DefaultConfig()
	cfg.ID, cfg.DataDir = 1, "unused"
	must(t, cfg.UseDevPorts(7070, 2))
	got := fmt.Sprintln(cfg.GRPCAddr, cfg.PeerAddr, cfg.GossipAddr, cfg.KafkaAddr, cfg.MetricsAddr, cfg.SQSAddr,
		cfg.PubSubAddr)
	if strings.ReplaceAll(got, "127.0.0.1:", "") != "7090 7091 7092 7093 7094 7095 7096\n" {
		t.Errorf("the released ports have moved: %s", got)
	}
	if top := cfg; top.UseDevPorts(65535-99, 2) != nil || top.UseDevPorts(65535-69, 2) == nil {
		t.Error("the last broker's second range is not from 70 to 99")
	}
	var err error
	cfg.TLSNames, err = secure.ParseNames([]string{"LINE=DEFAULT", "PUBSUB=DEFAULT"})
	must(t, err, cfg.Validate())

	open := cfg
	must(t, open.SetOption("line-addr", ":1"))
	if !slices.Equal(open.Exposed(), []string{":1"}) || len(cfg.Exposed()) > 0 {
		t.Errorf("exposed: %v, and in the original: %v", open.Exposed(), cfg.Exposed())
	}
	for name, value := range map[string]string{"line-addr": "no port", "line-max-bytes": "many", "unknown": "1"} {
		bad := cfg
		if err := errors.Join(bad.SetOption(name, value), bad.Validate()); !errors.Is(err, broker.ErrConfig) {
			t.Errorf("%s=%s: %v", name, value, err)
		}
	}
}
