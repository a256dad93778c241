package remote

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

// ErrStalled ends a request that has made no progress for Options.StallTimeout.
var ErrStalled = errors.New("the request to the object store stalled")

// Transport cancels requests that make no progress. The time between a caller's reads of a response does not count.
type Transport struct {
	next    *http.Transport
	timeout time.Duration
}

// NewTransport applies CAFile, StallTimeout and Dial. For a token service, clear CAFile first.
func NewTransport(o Options) (*Transport, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if o.CAFile != "" {
		pem, err := textfile.ReadFile(o.CAFile, textfile.MaxBytes)
		if err != nil {
			return nil, err
		}
		if config.RootCAs, err = textfile.CertPool(pem); err != nil {
			return nil, fmt.Errorf("%s: %w", o.CAFile, err)
		}
	}
	timeout := cmp.Or(o.StallTimeout, 30*time.Second)
	next := &http.Transport{
		Proxy: proxyFor, DialContext: (&net.Dialer{Timeout: timeout}).DialContext,
		TLSClientConfig: config, TLSHandshakeTimeout: timeout,
		MaxIdleConnsPerHost: 32, IdleConnTimeout: time.Minute, DisableCompression: true,
	}
	if o.Dial != nil {
		next.Proxy, next.DialContext = nil, o.Dial
	}
	return &Transport{next: next, timeout: timeout}, nil
}

// proxyFor follows the environment, except for a link-local address. That is a metadata service, and a proxy would
// read its tokens or reach the service of another machine.
func proxyFor(req *http.Request) (*url.URL, error) {
	if address, err := netip.ParseAddr(req.URL.Hostname()); err == nil && address.IsLinkLocalUnicast() {
		return nil, nil
	}
	return http.ProxyFromEnvironment(req)
}

// Direct returns a transport that uses no proxy, for a metadata service. It has connections of its own.
func (t *Transport) Direct() *Transport {
	next := t.next.Clone()
	next.Proxy = nil
	return &Transport{next: next, timeout: t.timeout}
}

// CloseIdleConnections closes the connections that no request uses.
func (t *Transport) CloseIdleConnections() { t.next.CloseIdleConnections() }

// DialLoopback is an Options.Dial that refuses every address but a loopback IP address, and looks up no name.
func DialLoopback(ctx context.Context, network, address string) (net.Conn, error) {
	if parsed, err := netip.ParseAddrPort(address); err != nil || !parsed.Addr().IsLoopback() {
		return nil, fmt.Errorf("%s is not a loopback address", address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	timer := time.AfterFunc(t.timeout, func() { cancel(ErrStalled) })
	defer timer.Stop()
	req = req.WithContext(ctx)
	if req.Body != nil {
		body := &requestBody{ReadCloser: req.Body, progress: func() { timer.Reset(t.timeout) }}
		defer body.detach()
		req.Body = body
	}
	resp, err := t.next.RoundTrip(req)
	noteOutcome(req, resp, err)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	resp.Body = &responseBody{resp.Body, timer, t.timeout, cancel}
	return resp, nil
}

// requestBody can be detached, because net/http may read on after RoundTrip has returned and the buffer is reused.
type requestBody struct {
	io.ReadCloser
	progress func()
	mu       sync.Mutex
	detached bool
}

func (b *requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.detached {
		return 0, io.EOF
	}
	b.progress()
	return b.ReadCloser.Read(p)
}

func (b *requestBody) detach() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.detached = true
}

type responseBody struct {
	body    io.ReadCloser
	timer   *time.Timer
	timeout time.Duration
	cancel  context.CancelCauseFunc
}

func (b *responseBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.timeout)
	defer b.timer.Stop()
	return b.body.Read(p)
}

func (b *responseBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
