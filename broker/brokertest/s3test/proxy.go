package s3test

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// Faults are those of the simulation's memory store.
type Faults = objectstore.Faults

// Proxy injects 503s, delays, truncated bodies and lost responses in front of a Server.
type Proxy struct {
	*objectstore.Injector
	Endpoint string

	target    string
	transport http.Transport
}

// Proxy starts a proxy without faults, which ends with the test.
func (s *Server) Proxy(t testing.TB, seed uint64) *Proxy {
	p := &Proxy{Injector: objectstore.NewInjector(seed), target: strings.TrimPrefix(s.Endpoint, "http://")}
	p.transport.DisableCompression = true
	server := httptest.NewServer(http.HandlerFunc(p.forward))
	t.Cleanup(p.transport.CloseIdleConnections)
	t.Cleanup(server.Close)
	p.Endpoint = server.URL
	return p
}

func (p *Proxy) forward(w http.ResponseWriter, r *http.Request) {
	fault, err := p.Admit(r.Context())
	if err != nil {
		http.Error(w, "<Error><Code>SlowDown</Code><Message>injected</Message></Error>", http.StatusServiceUnavailable)
		return
	}
	out := r.Clone(r.Context()) // keeps the Host header, which is signed
	out.RequestURI, out.URL.Scheme, out.URL.Host = "", "http", p.target
	resp, err := p.transport.RoundTrip(out)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer resp.Body.Close()
	if fault.LoseResponse {
		panic(http.ErrAbortHandler)
	}
	maps.Copy(w.Header(), resp.Header)
	w.WriteHeader(resp.StatusCode)
	var body io.Reader = resp.Body
	if fault.Truncate {
		body = io.LimitReader(body, int64(fault.Keep*float64(resp.ContentLength)))
	}
	if _, err := io.Copy(w, body); err != nil || fault.Truncate {
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}
}
