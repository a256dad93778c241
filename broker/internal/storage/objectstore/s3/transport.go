package s3

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

var errStalled = errors.New("the request to the object store stalled")

// transport cancels requests that make no progress. The time between a caller's reads of a response does not count.
type transport struct {
	next    *http.Transport
	timeout time.Duration
}

func newTransport(caFile string, timeout time.Duration) (*transport, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if caFile != "" {
		pem, err := os.ReadFile(caFile)
		if err != nil {
			return nil, err
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s contains no PEM certificate", caFile)
		}
	}
	return &transport{timeout: timeout, next: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: timeout}).DialContext,
		TLSClientConfig: config, TLSHandshakeTimeout: timeout,
		MaxIdleConnsPerHost: 32, IdleConnTimeout: time.Minute, DisableCompression: true,
	}}, nil
}

func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	timer := time.AfterFunc(t.timeout, func() { cancel(errStalled) })
	defer timer.Stop()
	if req = req.WithContext(ctx); req.Body != nil {
		body := &requestBody{ReadCloser: req.Body, progress: func() { timer.Reset(t.timeout) }}
		defer body.detach()
		req.Body = body
	}
	resp, err := t.next.RoundTrip(req)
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
