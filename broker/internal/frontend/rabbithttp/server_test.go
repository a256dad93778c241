package rabbithttp

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// permissive is a broker without quotas or ACLs, for requests that need nothing else from it.
type permissive struct{ api.Broker }

func (permissive) Busy() func()                          { return func() {} }
func (permissive) Throttled(api.Usage) time.Duration     { return 0 }
func (permissive) MayAlterCluster(context.Context) error { return nil }

func TestRefusalsOfTheRESTServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	front := server.NewServer(server.Config{Name: Protocol.Name, Access: api.Open(permissive{})})
	if err := Protocol.Start(front, server.Host{Flags: Protocol.FlagSet()}); err != nil {
		t.Fatal(err)
	}
	go func() { _ = front.Serve(listener, l) }()
	defer front.Stop(context.Background())
	const local = "Host: localhost"
	for _, c := range []struct{ request, header, status, text string }{
		{"PUT /api/whoami/", local, "405", "Allow: GET"},
		{"GET /api/bindings/%2F/e/x/other/y", local, "404", `"error":"Object Not Found"`},
		{"GET /api/exchanges/%2F//publish", local, "405", "Allow: POST"},
		{"GET /api/whoami", "Host: other.test", "421", `"error":"misdirected_request"`},
		{"POST /api/definitions", local + "\r\nSec-Fetch-Site: cross-site", "403", `"error":"forbidden"`},
		{"POST /api/definitions", local + "\r\nContent-Length: 1000000000", "413", `"error":"bad_request"`},
	} {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, c.request+" HTTP/1.0\r\n"+c.header+"\r\n\r\n") // a failure shows in the response
		got, _ := io.ReadAll(conn)
		_ = conn.Close()
		if !strings.HasPrefix(string(got), "HTTP/1.0 "+c.status) || !strings.Contains(string(got), c.text) {
			t.Errorf("%s with %q: got %s", c.request, c.header, got)
		}
	}
}
