package storetest

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// Proxy injects 503s, delays, truncated bodies and lost responses in front of a server.
type Proxy struct {
	*objectstore.Injector
	Endpoint string

	target    string
	transport http.Transport
}

// NewProxy starts a proxy without faults for the server at http://host:port. It ends with the test.
func NewProxy(t testing.TB, endpoint string, seed uint64) *Proxy {
	p := &Proxy{Injector: objectstore.NewInjector(seed), target: strings.TrimPrefix(endpoint, "http://")}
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
