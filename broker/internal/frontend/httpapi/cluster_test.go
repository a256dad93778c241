package httpapi_test

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/httpapi"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func withHTTP(cfg *broker.Config) {
	if err := cfg.SetOption("http-addr", "127.0.0.1:0"); err != nil {
		panic(err)
	}
}

// caller checks every response against openapi.yaml. Any goroutine may use it.
type caller struct {
	*testing.T
	cluster *brokertest.Cluster
	spec    *httpapi.Spec
	web     *http.Client
	base    string
	header  http.Header
}

func (c caller) at(id api.BrokerID) caller {
	c.base = "http://" + c.cluster.Broker(id).Addr("http")
	return c
}

func (c caller) with(name, value string) caller {
	c.header = http.Header{name: {value}}
	return c
}

func (c caller) open(call string, body io.Reader) (*http.Response, error) {
	method, path, _ := strings.Cut(call, " ")
	req, err := http.NewRequestWithContext(c.Context(), method, c.base+path, body)
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, c.header)
	req.Host = cmp.Or(c.header.Get("Host"), req.Host)
	return c.web.Do(req)
}

// answer has the fields of all responses that tests look into.
type answer struct {
	text    string
	Cursor  string
	Records []struct{ Value string }
	Batches []struct {
		Status    string
		Partition int32
		Offset    int
		Indexes   []int
	}
	Messages []struct{ Token string }
}

func (c caller) want(call, body string, status int, parts ...string) (a answer) {
	c.Helper()
	resp, err := c.open(call, strings.NewReader(body))
	if err != nil {
		c.Error(err)
		return a
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if _, undocumented := c.spec.Check(resp, text); cmp.Or(err, undocumented) != nil || resp.StatusCode != status {
		c.Errorf("%s: %s %.600s (%v, %v), want %d", call, resp.Status, text, err, undocumented, status)
	}
	_ = json.Unmarshal(text, &a) // Check has parsed the responses that are JSON
	a.text = string(text)
	for _, part := range parts {
		if !strings.Contains(a.text, part) {
			c.Errorf("%s: %.600s lacks %s", call, text, part)
		}
	}
	return a
}

func (c caller) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// create returns the path of a new topic's records.
func (c caller) create(name string, partitions int, settings string) string {
	c.want("POST /v1/topics", fmt.Sprintf(`{"name":%q,"partitions":%d,"settings":{%s}}`, name, partitions, settings), 201)
	return "/v1/topics/" + name + "/records"
}

// await reads up to a line with this text.
func (c caller) await(lines *bufio.Scanner, part string) string {
	c.Helper()
	for lines.Scan() {
		if strings.Contains(lines.Text(), part) {
			return lines.Text()
		}
	}
	c.Fatalf("the stream ended without %s: %v", part, lines.Err())
	return ""
}

func TestCluster(t *testing.T) {
	c := caller{cluster: brokertest.Start(t, brokertest.Options{Tune: withHTTP}), spec: httpapi.LoadSpec(t),
		web: &http.Client{Transport: &http.Transport{}, Timeout: 2 * time.Minute}}
	defer c.web.CloseIdleConnections()
	for _, test := range []struct {
		name string
		run  func(caller)
	}{
		{"manual", manual}, {"produce", produce}, {"rejections", rejections}, {"refusals", refusals}, {"read", read},
		{"imports", imports},
		{"events", events}, {"many readers", manyReaders}, {"queues", queues}, {"v3", restV3}, {"schemas", schemasV3},
		{"oversized", oversized}, {"validation", validation}, {"transactions", transactions}, {"keys", byKey},
		{"seconds", secondsTimestamps}, {"failover", failover},
	} {
		t.Run(test.name, func(t *testing.T) {
			c.T = t
			test.run(c.at(1))
		})
	}
}

// manual runs the manual's examples, each request at another broker. A comment is output that must appear.
func manual(c caller) {
	if _, err := exec.LookPath("curl"); err != nil {
		c.Skip("curl is not installed")
	}
	page, err := os.ReadFile("../../../../docs/reference/http.md")
	c.must(err)
	var turn atomic.Int32
	var called sync.Map
	balancer := httptest.NewServer(&httputil.ReverseProxy{
		Transport: c.web.Transport,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(c.at(api.BrokerID(1+turn.Add(1)%3)).base, "://")
		},
		ModifyResponse: func(resp *http.Response) error {
			body, err := io.ReadAll(resp.Body)
			name, undocumented := c.spec.Check(resp, body)
			if called.Store(name, true); undocumented != nil || resp.StatusCode >= 300 {
				c.Errorf("%s: %s: %v", resp.Request.URL, body, undocumented)
			}
			resp.Body = io.NopCloser(bytes.NewReader(body))
			return err
		},
	})
	defer balancer.Close()
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(page, -1) {
		cmd := exec.CommandContext(c.Context(), "sh", "-ec", string(block[1]))
		cmd.Env = []string{"API=" + balancer.URL, "PATH=" + os.Getenv("PATH")}
		out, err := cmd.Output()
		c.must(err)
		if _, shown, _ := bytes.Cut(block[1], []byte("\n# ")); !bytes.HasSuffix(out, shown) {
			c.Errorf("%sprinted %s", block[1], out)
		}
	}
	for _, name := range httpapi.CallNames() {
		if _, ok := called.Load(name); !ok {
			c.Errorf("the manual has no example of %s", name)
		}
	}
}

func refusals(c caller) {
	path := c.create("refusals", 2, `"max.message.bytes":2000`)
	const good = "{\"value\":1}\n"
	c.want("POST "+path, good+`{"value":1,"partition":7}`, 400, `"line":2`, `"field":"partition"`, `"stored":0`)
	c.want("POST "+path, good+`{"value":"`+strings.Repeat("x", 2000)+`"}`, 413, `"line":2`, `"stored":0`)
	c.want("POST "+path+"?partition=0&expected_offset=0", strings.Repeat(good, 300), 413, "one batch")
	c.want("POST "+path+"?expected_offset=0", good, 400, `"field":"partition"`)
	c.want("POST "+path+"?expectedOffset=0", good, 400, "unknown parameter")
	c.want("POST "+path+"?partition=0&expected_offset=", good, 400, `"field":"expected_offset"`)
	c.with("Content-Encoding", "gzip").want("POST "+path, compress(good+strings.Repeat(" ", 16<<20)), 413, `"line":2`)
	c.want("POST /v1/topics", strings.Repeat(" ", 1<<20+1), 413, "Content-Length")
	c.with("Origin", "https://other.test").want("POST "+path, good, 403)
	c.with("Host", "other.test").want("GET "+path, "", 421)
	c.want("GET "+path, "", 200, `"records":[]`)
	c.want("GET "+path+"?partition=0&offset=5", "", 416, `"end_offset":0`)
	c.want("GET "+path+"?cursor=5", "", 400, `"field":"cursor"`)
	c.want("GET "+path+"?cursor=00000000_0-0", "", 410)
	c.want("PUT "+path, "", 405)
	c.want("GET /v1/topics/none/events", "", 404)
	c.want("POST /v1/topics/__consumer_offsets/records", good, 400)
	c.want("POST /v1/topics", `{"name":"refusals"}`, 409)
	c.want("POST /v1/topics", `{"name":"a/b"}`, 400, `"field":"name"`)
	c.want("POST /v1/groups/g/offsets", `{"topic":"none","partition":0,"offset":0}`, 404)
}

// oversized sends the whole body before it reads the response, as Python's clients do.
func oversized(c caller) {
	const size = 17 << 20
	for _, length := range []int64{size, -1} {
		req, err := http.NewRequest("POST", c.base+"/v1/topics", bytes.NewReader(make([]byte, size)))
		c.must(err)
		conn, err := net.Dial("tcp", req.Host)
		c.must(err)
		defer conn.Close()
		req.ContentLength = length
		c.must(req.Write(conn))
		c.await(bufio.NewScanner(conn), "HTTP/1.1 413")
	}
}

func compress(text string) string {
	var out strings.Builder
	w, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.String()
}

func queues(c caller) {
	c.create("work", 1, `"queue":true,"max.message.bytes":2000`)
	const q = "POST /v1/queues/work/"
	c.want(q+"messages", `[{"value":"later","delay_ms":3600000},{"value":"`+strings.Repeat("x", 2000)+`"},{"value":"a"}]`,
		413, `"index":1`, `"stored":2`, `"failed"`)
	settle := func(a answer, rest string) string { return fmt.Sprintf(`{"token":%q,%s}`, a.Messages[0].Token, rest) }
	first := c.at(2).want(q+"receive?wait_ms=30000", "", 200, `"value":"a"`, `"deliveries":1`)
	c.at(3).want(q+"settle", settle(first, `"action":"release","delay_ms":0`), 200)
	second := c.want(q+"receive?wait_ms=30000", "", 200, `"deliveries":2`)
	c.want(q+"settle", settle(second, `"action":"extend"`)+settle(first, `"action":"extend"`), 409,
		"settled", "LOCK_LOST")
	c.want(q+"settle", settle(second, `"action":"reject"`), 200)
	c.want(q+"receive", "", 200, `"messages":[]`)
}

func TestBeforeUpgrade(t *testing.T) {
	cluster := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withHTTP(cfg)
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.Schemas - 1}
	}})
	c := caller{T: t, cluster: cluster, spec: httpapi.LoadSpec(t),
		web: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}.at(1)
	c.want("POST /v1/topics/a/records", `{"value":1}`, 503, "upgrade all brokers", `"stored":0`)
	c.want("GET /v1/topics/a/records", "", 503, "upgrade all brokers")
}

func TestSecured(t *testing.T) {
	c, dir := caller{T: t, spec: httpapi.LoadSpec(t)}, t.TempDir()
	ca, _, err := secure.OpenAuthority(dir)
	c.must(err)
	dir = filepath.Join(dir, "1")
	c.must(ca.IssueBroker(dir, "1", nil, time.Hour))
	tokens, sign := c.issuer()
	b := brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		withHTTP(cfg)
		c.must(cfg.SetOption("registry-addr", "127.0.0.1:0"))
		cfg.Tokens = tokens
		cfg.TLSDir, cfg.SuperUsers = dir, []api.Principal{{Type: api.UserPrincipal, Name: "broker-1"}}
	}}).Broker(1)
	certified, err := client.LoadTLS(dir)
	c.must(err)
	as := func(login string, config *tls.Config) caller {
		c.base = "https://" + login + b.Addr("http")
		c.web = &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
		return c
	}
	plain := &tls.Config{RootCAs: certified.RootCAs}
	root, ada := as("", certified), as("ada:secret@", plain)
	native, err := client.New([]string{b.GRPCAddr()}, client.WithTLSDir(dir))
	c.must(err)
	defer native.Close()
	allow := func(operation string) {
		c.must(native.Admin().CreateACLs(t.Context(),
			client.ACL{Resource: "topic", Name: "a", Principal: "User:ada", Host: "*", Operation: operation}))
	}
	c.must(native.Admin().SetPassword(t.Context(), "ada", "secret"))
	path := root.create("a", 1, "")
	as("", plain).want("GET "+path, "", 401)
	as("", plain).want("GET /v1/topics/a/events?access_token=x", "", 401)
	as("ada:wrong@", plain).want("GET "+path, "", 401)
	ada.want("GET /v1/topics", "", 200, "[]")
	allow("describe")
	ada.want("POST "+path, `{"value":1}`, 403, `"stored":0`)
	ada.want("GET "+path, "", 403)
	ada.want("GET /v1/topics/a/events", "", 403)
	allow("all")
	root.create("b", 1, "")
	c.must(native.Admin().CreateACLs(t.Context(),
		client.ACL{Resource: "topic", Name: "b", Principal: "User:ada", Host: "*", Operation: "all"}))
	bearerTokens(as("", plain), b, sign)
	root.with("Authorization", "Basic ?").want("GET "+path, "", 401) // and not the certificate's permissions
	ada.want("POST /v1/groups/g/offsets", `{"topic":"a","partition":0,"offset":0}`, 403)
	stream, err := ada.open("GET /v1/topics/a/events", nil)
	c.must(err)
	defer stream.Body.Close()
	c.must(errors.Join(b.AlterQuotas(t.Context(), []api.QuotaChange{{
		Entity: api.QuotaEntity{User: api.QuotaName{Name: "ada"}},
		Set:    map[string]float64{api.ProduceRate: 100, api.FetchRate: 100}}}, false)...))
	ada.want("POST "+path, `{"value":"`+strings.Repeat("x", 50_000)+`"}`, 200)
	ada.want("POST "+path, `{"value":1}`, 429)
	c.await(bufio.NewScanner(stream.Body), "xxx")
	if resp, err := ada.open("GET "+path, nil); err == nil { // the stream's read may have begun before the quota
		_ = resp.Body.Close()
	}
	ada.want("GET "+path, "", 429)
	ada.want("GET /v1/topics/a/keys/k", "", 429)
	ada.want("GET /v1/topics/a/events", "", 200, "retry: ", "THROTTLED")
	c.must(native.Admin().SetPassword(t.Context(), "ada", "changed"))
	_, err = io.Copy(io.Discard, stream.Body) // the stream ends with the session
	c.must(err)
}
