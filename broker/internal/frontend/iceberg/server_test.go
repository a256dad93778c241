package iceberg

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
)

const metadata = `{"current-snapshot-id":9007199254740993,"refs":{"tag":{"snapshot-id":1}},` +
	`"snapshots":[{"snapshot-id":1},{"snapshot-id":9007199254740992},{"snapshot-id":9007199254740993}]}`

// fakeBroker has tables as the interceptors would return them.
type fakeBroker struct {
	api.Broker
	tables.Operations
	external bool
}

var _ tables.Operations = fakeBroker{}

func (fakeBroker) Busy() func()                      { return func() {} }
func (fakeBroker) Throttled(api.Usage) time.Duration { return 0 }

func (b fakeBroker) ListTables(context.Context, tables.ListRequest) (tables.List, error) {
	list := tables.List{Namespace: "ns", External: b.external,
		Tables: []tables.Table{{Topic: "@other@theirs", Namespace: "other", Name: "theirs", Exists: true}}}
	for _, name := range []string{"a.b", "down", "dropped", "starting", "unreadable"} {
		list.Tables = append(list.Tables, tables.Table{Topic: name, Namespace: "ns", Name: name, Exists: name != "starting"})
	}
	return list, nil
}

func (fakeBroker) LoadTable(_ context.Context, ref tables.Ref) (tables.Loaded, error) {
	codes := map[string]api.Code{"down": api.CodeStorageError, "dropped": api.CodeUnknownTopicOrPartition,
		"unreadable": api.CodeTopicNotAuthorized}
	if code, fails := codes[ref.Topic]; fails {
		return tables.Loaded{}, api.Errorf(code, "it is %s", ref.Topic)
	}
	return tables.Loaded{MetadataLocation: "s3://b/1.json", Metadata: json.RawMessage(metadata)}, nil
}

// fakeLogins knows one password and one token.
type fakeLogins struct{ api.NoLogins }

var ann = api.Session{Principal: api.Principal{Type: api.UserPrincipal, Name: "ann"}}

func (l fakeLogins) Password(ctx context.Context, host, name, password string) (api.Session, error) {
	if name == "ann" && password == "a:b" {
		return ann, nil
	}
	return l.NoLogins.Password(ctx, host, name, password)
}

func (l fakeLogins) Token(ctx context.Context, host, token string) (api.Session, error) {
	if token == "a.b.c" {
		return ann, nil
	}
	return l.NoLogins.Token(ctx, host, token)
}

// securedListener has connections on which nobody has logged in.
type securedListener struct{ net.Listener }

type securedConn struct{ net.Conn }

func (securedConn) Session() (api.Session, error) { return api.Session{}, nil }
func (securedConn) Known()                        {}

func (l securedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return securedConn{conn}, nil
}

type client struct {
	t   *testing.T
	url string
}

func serve(t *testing.T, b fakeBroker, secured bool) client {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if secured {
		l = securedListener{l}
	}
	front := server.NewServer(server.Config{Name: Protocol.Name, Access: api.Open(b), Logins: fakeLogins{}})
	if err := Protocol.Start(front, server.Host{Flags: Protocol.FlagSet()}); err != nil {
		t.Fatal(err)
	}
	go func() { _ = front.Serve(listener, l) }()
	t.Cleanup(func() { front.Stop(context.Background()) })
	return client{t, "http://" + l.Addr().String()}
}

// want sends a request, given as METHOD PATH, with headers of the form NAME: VALUE.
func (c client) want(request string, status int, text string, headers ...string) http.Header {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	var body io.Reader
	if method == http.MethodPost {
		body = strings.NewReader("{}")
	}
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.url+path, body)
	if err != nil {
		c.t.Fatal(err)
	}
	req.Close = true
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		req.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status || !strings.Contains(string(got), text) {
		c.t.Errorf("%s: got %d %s, %v; want %d %s", request, resp.StatusCode, got, err, status, text)
	}
	return resp.Header
}

const tablesPath = "/v1/namespaces/ns/tables"

func TestConfigAndNamespaces(t *testing.T) {
	c := serve(t, fakeBroker{}, false)
	c.want("GET /v1/config?warehouse=any", 200, `"HEAD /v1/{prefix}/namespaces/{namespace}/tables/{table}"`)
	c.want("GET /v1/namespaces?parent=&pageToken=", 200, `{"namespaces":[["ns"]]}`)
	c.want("GET /v1/namespaces?parent=ns", 200, `{"namespaces":[]}`)
	c.want("GET /v1/namespaces?parent=other", 404, `"type":"NoSuchNamespaceException","code":404`)
	c.want("GET /v1/namespaces/ns", 200, `{"namespace":["ns"],"properties":{}}`)
	c.want("HEAD /v1/namespaces/ns", 204, "")
	c.want("HEAD /v1/namespaces/other", 404, "")
	c.want("GET /v1/namespaces/ns/views", 200, `{"identifiers":[]}`)
	c.want("GET /v1/namespaces/ns/views/a.b", 404, "NoSuchViewException")
	c.want("GET /v2/config", 404, "no such endpoint")
}

func TestListingTables(t *testing.T) {
	c := serve(t, fakeBroker{}, false)
	list := func(names ...string) string {
		return `{"identifiers":[{"name":"` + strings.Join(names, `","namespace":["ns"]},{"name":"`) + `","namespace":["ns"]}]`
	}
	c.want("GET "+tablesPath, 200, list("a.b", "down", "dropped", "unreadable")+"}")
	c.want("GET "+tablesPath+"?pageToken=&pageSize=2", 200, list("a.b", "down")+`,"next-page-token":"down"}`)
	c.want("GET "+tablesPath+"?pageToken=down&pageSize=2", 200, list("dropped", "unreadable")+"}")
	c.want("GET "+tablesPath+"?pageToken=z", 200, `{"identifiers":[]}`)
	c.want("GET "+tablesPath+"?pageSize=0", 400, "BadRequestException")
	c.want("GET /v1/namespaces/other/tables", 404, "NoSuchNamespaceException")
}

func TestLoadingTables(t *testing.T) {
	c := serve(t, fakeBroker{}, false)
	const load = "GET " + tablesPath + "/a.b"
	etag := c.want(load, 200, `"metadata":`+metadata+`,"metadata-location":"s3://b/1.json"`).Get("ETag")
	c.want(load+"?snapshots=all", 304, "", "If-None-Match: "+etag)
	c.want(load+"?snapshots=refs", 200, `"snapshots":[{"snapshot-id":1},{"snapshot-id":9007199254740993}]`,
		"If-None-Match: "+etag)
	c.want(load+"?snapshots=some", 400, "all or refs")
	c.want("HEAD "+tablesPath+"/a.b", 204, "")
	for _, path := range []string{tablesPath + "/missing", tablesPath + "/starting", tablesPath + "/theirs",
		"/v1/namespaces/other/tables/theirs", "/v1/namespaces/ns%1Fa.b/tables/snapshots"} {
		c.want("GET "+path, 404, "NoSuchTableException")
		c.want("HEAD "+path, 404, "")
	}
	c.want("GET "+tablesPath+"/dropped", 404, "NoSuchTableException")
	c.want("GET "+tablesPath+"/unreadable", 403, "ForbiddenException")
	c.want("GET "+tablesPath+"/down", 503, "it is down")
}

func TestWritesAreRefused(t *testing.T) {
	c := serve(t, fakeBroker{}, false)
	for _, request := range []string{"POST /v1/namespaces", "DELETE /v1/namespaces/ns", "POST " + tablesPath,
		"POST " + tablesPath + "/a.b", "DELETE " + tablesPath + "/missing", "POST /v1/transactions/commit"} {
		c.want(request, 403, "read-only")
	}
	c.want("POST "+tablesPath+"/a.b/metrics", 204, "")
}

func TestExternalCatalog(t *testing.T) {
	c := serve(t, fakeBroker{external: true}, false)
	for _, path := range []string{"/v1/namespaces", tablesPath, tablesPath + "/a.b"} {
		c.want("GET "+path, 400, "external catalog")
	}
}

func TestLogins(t *testing.T) {
	c := serve(t, fakeBroker{}, true)
	for _, credentials := range []string{"Bearer ann:a:b", "Bearer a.b.c", "Basic YW5uOmE6Yg=="} {
		c.want("GET "+tablesPath, 200, "a.b", "Authorization: "+credentials)
	}
	for _, credentials := range []string{"", "Bearer ann:wrong", "Bearer ann"} {
		for _, path := range []string{"/v1/config", tablesPath + "/a.b", tablesPath + "/missing"} {
			c.want("GET "+path, 401, "NotAuthorizedException", "Authorization: "+credentials)
		}
	}
	c.want("POST /v1/oauth/tokens", 400, `"error":"unsupported_grant_type"`)
}

func FuzzReferencedSnapshots(f *testing.F) {
	for _, seed := range []string{metadata, "null", `{"snapshots":[null]}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		fields, err := withReferencedSnapshots(data)
		if err != nil {
			return
		}
		if _, err := json.Marshal(fields); err != nil {
			t.Fatalf("%q: %v", data, err)
		}
	})
}
