package registry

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

// noQuotas is a broker for requests that are refused before they reach it.
type noQuotas struct{ api.Broker }

func (noQuotas) Busy() func()                      { return func() {} }
func (noQuotas) Throttled(api.Usage) time.Duration { return 0 }

func TestRefusalsOfTheRESTServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	front := server.NewServer(server.Config{Name: Protocol.Name, Access: api.Open(noQuotas{})})
	if err := Protocol.Start(front, server.Host{Flags: Protocol.FlagSet()}); err != nil {
		t.Fatal(err)
	}
	go func() { _ = front.Serve(listener, l) }()
	defer front.Stop(context.Background())
	const local = "Host: localhost"
	for _, c := range []struct{ request, header, status, text string }{
		{"GET /schemas/types/", local, "200", `"AVRO"`},
		{"GET /contexts/.eu/schemas/types", local, "200", `"AVRO"`},
		{"GET /contexts/a:b/schemas/types", local, "400", "colon"},
		{"DELETE /subjects/", local, "404", `{"error_code":404,"message":"HTTP 404 Not Found"}`},
		{"PUT /subjects/..", local, "405", `{"error_code":405,"message":"HTTP 405 Method Not Allowed"}`},
		{"GET /contexts", "Host: other.test", "421", "--registry-hosts"},
		{"POST /", local + "\r\nSec-Fetch-Site: cross-site", "403", `"error_code":40301`},
		{"POST /", local + "\r\nContent-Length: 1000000000", "422", `"error_code":42209`},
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
