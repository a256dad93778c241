package e2e

import (
	"crypto/pbkdf2"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/console"
	"github.com/flotilla-log/flotilla/client"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// browser asks a broker's console for pages, as a browser does.
type browser struct {
	c      *brokertest.Cluster
	url    string
	client http.Client
}

func browse(c *brokertest.Cluster, id api.BrokerID, tlsConfig *tls.Config) *browser {
	jar, _ := cookiejar.New(nil) // cannot fail
	transport := &http.Transport{TLSClientConfig: tlsConfig}
	c.T.Cleanup(transport.CloseIdleConnections)
	return &browser{c: c, url: strings.TrimSuffix(c.Broker(id).ConsoleURL(), "/"),
		client: http.Client{Jar: jar, Transport: transport}}
}

// ask sends a request, follows redirects, and returns the page as somebody reads it. It loads a page again for as long
// as that says to try again shortly, as browsers do.
func (b *browser) ask(method, path string, form url.Values, header ...string) (status int, page string) {
	b.c.T.Helper()
	b.c.Eventually(method+" "+path, func() error {
		resp, body := b.send(method, path, form, header)
		status, page = resp.StatusCode, body
		if status == http.StatusServiceUnavailable && resp.Request.Method == http.MethodGet {
			method, path = http.MethodGet, resp.Request.URL.RequestURI()
			return errors.New(page)
		}
		return nil
	})
	return status, page
}

func (b *browser) send(method, path string, form url.Values, header []string) (*http.Response, string) {
	b.c.T.Helper()
	ctx, cancel := b.c.Context()
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, b.url+path, strings.NewReader(form.Encode()))
	if err != nil {
		b.c.T.Fatal(err)
	}
	if method == http.MethodPost {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i+1 < len(header); i += 2 {
		if req.Header.Set(header[i], header[i+1]); header[i] == "Host" {
			req.Host = header[i+1]
		}
	}
	resp, err := b.client.Do(req)
	if err != nil {
		b.c.T.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		b.c.T.Fatal(err)
	}
	if csp := resp.Header.Get("Content-Security-Policy"); path != "/metrics" &&
		!strings.Contains(csp, "default-src 'none'") || strings.Contains(csp, "unsafe") {
		b.c.T.Errorf("%s: the policy for its content is %q", path, csp)
	}
	return resp, string(body)
}

// shows fails the test unless a page has all of the words. They are text: markup in them must have been escaped.
func (b *browser) shows(path string, words ...string) {
	b.c.T.Helper()
	code, page := b.ask(http.MethodGet, path, nil)
	for _, w := range words {
		if code != http.StatusOK || !strings.Contains(page, html.EscapeString(w)) {
			b.c.T.Fatalf("%s: status %d, and no %q in:\n%s", path, code, w, page)
		}
	}
	if strings.Contains(page, "<script>") || strings.Contains(page, "<b>evil") {
		b.c.T.Errorf("%s has markup from outside:\n%s", path, page)
	}
}

// does fills in a form and fails the test unless it leads to a page.
func (b *browser) does(path string, fields ...string) {
	b.c.T.Helper()
	form := url.Values{}
	for i := 0; i+1 < len(fields); i += 2 {
		form.Set(fields[i], fields[i+1])
	}
	if code, page := b.ask(http.MethodPost, path, form, "Sec-Fetch-Site", "same-origin"); code != http.StatusOK {
		b.c.T.Fatalf("%s %v: status %d:\n%s", path, fields, code, page)
	}
}

// TestConsole goes through the pages of a cluster and changes it with their forms. What was changed is looked at by
// the gRPC API.
func TestConsole(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Tune: withMetrics})
	b := browse(c, 1, nil)
	b.shows("/", "All 3 brokers are healthy", "Broker 2", "flotilla cluster status")
	b.shows("/topics", "There are no topics yet")
	b.shows("/groups", "There are no consumer groups yet")

	b.shows("/do?action=create-topic&plan=1&topic=orders&partitions=3", "Creates topic orders with 3 partitions",
		"flotilla topic create orders --partitions 3")
	if list := c.Broker(1).Metadata(nil).Topics; len(list) != 0 {
		t.Fatalf("a plan has changed something: %v", list)
	}
	b.does("/do", "action", "create-topic", "topic", "orders", "partitions", "3")
	if d := c.Describe("orders"); len(d.Partitions) != 3 {
		t.Fatalf("created: %v", d)
	}
	b.shows("/do?action=decommission&plan=1&broker=2", "This cannot be done.", "add a broker first")
	b.shows("/do?action=elect", "flotilla cluster elect-leaders")
	b.shows("/clients", "Connections", "console", "flotilla connection list")
	testRecordsInConsole(t, c, b)
	testGroupsInConsole(t, c, b)
	testQueuesInConsole(t, c, b)

	b.does("/do", "action", "alter-topic", "topic", "orders", "settings", "retention.ms=3600000")
	b.shows("/topic?name=orders", "1 h", "<b>evil</b>")
	b.does("/do", "action", "delete-topic", "topic", "orders")
	b.does("/do", "action", "delete-topic", "topic", "mails")
	b.does("/do", "action", "delete-topic", "topic", "mails.dead")
	b.shows("/topics", "There are no topics yet")

	testStrangers(t, c, b)
	c.CreateTopic("unreplicated", 12, 1, "queue", "true")
	c.Crash(3)
	c.Eventually("the console tells of the broker that died", func() error {
		if _, page := b.ask(http.MethodGet, "/", nil); !strings.Contains(page, "Broker 3 is unreachable.") {
			return errors.New(page)
		}
		return nil
	})
	c.Eventually("the queue with a partition on that broker is offline", func() error {
		if _, page := b.ask(http.MethodGet, "/queue?name=unreplicated", nil); !strings.Contains(page, ">offline<") {
			return errors.New(page)
		}
		return nil
	})
}

// testRecordsInConsole writes and finds records in partitions that different brokers lead.
func testRecordsInConsole(t *testing.T, c *brokertest.Cluster, b *browser) {
	for p := range int32(3) {
		for i := range 120 {
			c.Produce("orders", p, fmt.Sprintf(`{"n":%d,"customer":{"name":"ada %d"},"note":"<script>alert(1)</script>"}`, i, p))
		}
	}
	for p := range 3 {
		b.shows(fmt.Sprintf("/records?topic=orders&partition=%d", p), fmt.Sprintf(`"name": "ada %d"`, p), `"n": 119,`,
			`"n": 70,`, "<script>alert(1)</script>")
	}
	b.shows("/records?topic=orders&partition=1&from=oldest", `"n": 0,`, `"n": 49,`, "after=50", "Newer")
	b.shows("/records?topic=orders&partition=1&from=offset&at=100", `"n": 100,`, `"n": 119,`)
	// The newest ones that match are far from the end.
	b.shows("/records?topic=orders&find=.n%3D3", `"n": 3,`, "ada 2")
	b.shows("/records?topic=orders&find=nothing", "None of the 360 records")

	b.does("/produce", "topic", "orders", "key", "k", "value", "by hand", "partition", "2", "headers", "trace: 7")
	records := c.ReadAll("orders", 2)
	last := records[len(records)-1]
	if string(last.Value) != "by hand" || string(last.Key) != "k" || len(last.Headers) != 1 ||
		last.Headers[0].Key != "trace" || string(last.Headers[0].Value) != "7" {
		t.Errorf("written by hand: %v", last)
	}
	b.shows("/records?topic=orders&find=header%3Atrace%3D7", "by hand")
	if code, page := b.ask(http.MethodGet, "/records?topic=orders&from=time&at=soon",
		nil); code != http.StatusBadRequest || !strings.Contains(page, "is not a time") {
		t.Errorf("a time that is none: %d %s", code, page)
	}
}

func testQueuesInConsole(t *testing.T, c *brokertest.Cluster, b *browser) {
	ctx, cancel := c.Context()
	defer cancel()
	b.shows("/queues", "There are no queues yet")
	b.shows("/do?action=create-queue&plan=1&queue=mails&lock=60", "Creates queue mails with 1 partition",
		"flotilla queue create mails --lock 60s")
	b.does("/do", "action", "create-queue", "queue", "mails", "lock", "60")
	queues := pb.NewQueuesClient(c.Any())
	for _, value := range []string{"one", "<b>evil</b>"} {
		if _, err := queues.Send(ctx, &pb.SendMessagesRequest{Queue: "mails",
			Messages: []*pb.Record{{Value: []byte(value)}}}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := queues.Take(ctx, &pb.TakeMessagesRequest{Queue: &pb.QueueRef{Queue: "mails"},
		MaxMessages: 1}); err != nil {
		t.Fatal(err)
	}
	b.shows("/queues", "mails", "mails.dead")
	// The page that came after the creation is shown for a moment more, so this asks for another one.
	b.shows("/queue?name=mails&page=1", "127.0.0.1 holds the lock for", "ready", "<b>evil</b>")
	if code, _ := b.ask(http.MethodGet, "/queue?name=orders", nil); code != http.StatusBadRequest {
		t.Errorf("a topic that is no queue: status %d", code)
	}
	b.shows("/do?action=purge-queue&plan=1&queue=mails", "Purges 2 messages of queue mails, including 1 in flight.")
	b.does("/do", "action", "purge-queue", "queue", "mails")
	b.shows("/queue?name=mails", "The queue is empty.")
}

func testGroupsInConsole(t *testing.T, c *brokertest.Cluster, b *browser) {
	ctx, cancel := c.Context()
	defer cancel()
	const name = "<b>evil</b>"
	_, groups := coordinator(c, name)
	commit := &pb.CommitOffsetsRequest{Group: name, Generation: -1,
		Offsets: []*pb.OffsetCommit{{Topic: "orders", Partition: 0, Offset: 20, LeaderEpoch: -1}}}
	if _, err := groups.CommitOffsets(ctx, commit); err != nil {
		t.Fatal(err)
	}
	b.shows("/groups", name)
	group := url.QueryEscape(name)
	b.shows("/group?name="+group, "100", "orders/0")
	// The broker that coordinates the group looks after its lag, which includes the partitions without an offset.
	c.Eventually("the lag is in the metrics and in the history", func() error {
		for _, id := range c.Running() {
			m := metricsOf(c, id)
			series := `{consumergroup="<b>evil</b>",topic="orders"`
			if m["flotilla_consumergroup_lag"+series+"}"] == 100+120+121 &&
				m["flotilla_consumergroup_lag_seconds"+series+"}"] > 0 {
				if _, page := b.ask(http.MethodGet, "/topic?name=orders", nil); strings.Contains(page, html.EscapeString(name)) {
					return nil
				}
			}
		}
		return errors.New("not yet")
	})
	b.shows("/do?action=reset-offsets&plan=1&to=offset&at=50&group="+group, "skips 30", "--to offset:50 --execute")
	b.does("/do", "action", "reset-offsets", "group", name, "to", "offset", "at", "50")
	d, err := pb.NewAdminClient(c.Any()).DescribeGroup(ctx, &pb.DescribeGroupRequest{Group: name})
	if err != nil || len(d.Group.Offsets) != 3 || d.Group.Offsets[0].CommittedOffset != 50 {
		t.Errorf("after a reset: %v %v", d, err)
	}
}

// TestConsoleTellsGroupsApart: a blank at the end is part of a group's name.
func TestConsoleTellsGroupsApart(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: withMetrics})
	c.CreateTopic("orders", 1, 1)
	ctx, cancel := c.Context()
	defer cancel()
	admin := newClient(t, c).Admin()
	for _, name := range []string{"billing", "billing "} {
		if err := admin.CommitOffsets(ctx, name, map[client.TopicPartition]client.Commit{{Topic: "orders"}: {}}); err != nil {
			t.Fatal(err)
		}
	}
	b := browse(c, 1, nil)
	b.does("/do", "action", "delete-group", "group", "billing ")
	if _, err := admin.DescribeGroup(ctx, "billing"); err != nil {
		t.Errorf("the other group: %v", err)
	}
	if _, page := b.ask(http.MethodGet, "/do?action=reset-offsets&group=billing+", nil); !strings.Contains(page,
		`value="billing "`) {
		t.Errorf("the form is about another group:\n%s", page)
	}
}

// testStrangers: other sites can neither change anything nor read it.
func testStrangers(t *testing.T, c *brokertest.Cluster, b *browser) {
	form := url.Values{"action": {"create-topic"}, "topic": {"foreign"}}
	for _, from := range [][]string{{"Sec-Fetch-Site", "cross-site"}, {"Origin", "https://example.com"}} {
		if code, _ := b.ask(http.MethodPost, "/do", form, from...); code != http.StatusForbidden {
			t.Errorf("a form from %v: status %d", from, code)
		}
	}
	if code, _ := b.ask(http.MethodGet, "/", nil, "Host", "example.com"); code != http.StatusMisdirectedRequest {
		t.Errorf("asked for as example.com: status %d", code)
	}
	if list := c.Broker(1).Metadata(nil).Topics; len(list) != 0 {
		t.Errorf("there is %v now", list)
	}
}

// TestConsoleOfASecuredCluster: people log in as the cluster's users, and see what these may see.
func TestConsoleOfASecuredCluster(t *testing.T) {
	t.Parallel()
	dir := newAuthority(t)
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withMetrics(cfg)
		cfg.TLSDir, cfg.SuperUsers, cfg.Console = filepath.Join(dir, fmt.Sprint(cfg.ID)), brokers, console.ReadOnly
	}})
	c.CreateTopic("orders", 1, 1)
	c.CreateTopic("secrets", 1, 1)
	ctx, cancel := c.Context()
	defer cancel()
	salt := []byte("salt salt salt salt")
	salted, err := pbkdf2.Key(sha512.New, "rope", salt, 4096, sha512.Size)
	if err != nil {
		t.Fatal(err)
	}
	err = c.Broker(1).AlterUser(ctx, api.AlterUserRequest{Name: "ada",
		Set: []api.NewCredential{{Mechanism: api.ScramSHA512, Iterations: 4096, Salt: salt, SaltedPassword: salted}}})
	if err != nil {
		t.Fatal(err)
	}
	allow := api.ACL{Type: api.ResourceTopic, Name: "orders", Pattern: api.PatternLiteral, Principal: "User:ada",
		Host: "*", Operation: api.OpRead, Permission: api.Allow}
	if err := c.Broker(1).CreateACLs(ctx, []api.ACL{allow})[0]; err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(filepath.Join(dir, "1", "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	b := browse(c, 1, &tls.Config{RootCAs: roots, ServerName: "broker-1.flotilla.internal", MinVersion: tls.VersionTLS12})

	b.shows("/topics", "Log in")
	if code, _ := b.ask(http.MethodGet, "/metrics", nil); code != http.StatusForbidden {
		t.Errorf("metrics without a certificate: status %d", code)
	}
	login := func(password string) int {
		code, _ := b.ask(http.MethodPost, "/login", url.Values{"name": {"ada"}, "password": {password}, "next": {"/topics"}},
			"Sec-Fetch-Site", "same-origin")
		return code
	}
	if code := login("wrong"); code != http.StatusUnauthorized {
		t.Errorf("a wrong password: status %d", code)
	}
	if code := login("rope"); code != http.StatusOK {
		t.Errorf("the right password: status %d", code)
	}
	b.shows("/topics", "orders", "Log out")
	if _, page := b.ask(http.MethodGet, "/topics", nil); strings.Contains(page, "secrets") {
		t.Errorf("ada sees topics that she may not see:\n%s", page)
	}
	for path, want := range map[string]int{"/": http.StatusForbidden, "/topic?name=secrets": http.StatusForbidden,
		"/records?topic=secrets": http.StatusNotFound} {
		if code, page := b.ask(http.MethodGet, path, nil); code != want {
			t.Errorf("%s: status %d, not %d:\n%s", path, code, want, page)
		}
	}
	if code, _ := b.ask(http.MethodPost, "/do", url.Values{"action": {"delete-topic"}, "topic": {"orders"}},
		"Sec-Fetch-Site", "same-origin"); code != http.StatusMethodNotAllowed {
		t.Errorf("a change by way of a console that only shows: status %d", code)
	}
	b.ask(http.MethodPost, "/logout", nil, "Sec-Fetch-Site", "same-origin")
	b.shows("/topics", "Log in")
}
