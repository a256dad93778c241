package matrix

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// patience bounds a step with all its attempts. A step that takes longer counts as a hang.
	patience       = 2 * time.Minute
	attemptTimeout = 20 * time.Second
	retryPause     = 200 * time.Millisecond
	// dialTimeout lets the clients that choose their own brokers give up on a frozen one.
	dialTimeout = 3 * time.Second
)

// endpoint says where and as whom clients connect.
type endpoint struct {
	cluster *cluster
	broker  int
	login
	// besideFrozen says that another broker is frozen.
	besideFrozen bool
}

// session owns the clients of one attempt.
type session struct {
	endpoint
	ctx     context.Context // Its end interrupts the clients that take no context.
	closers []func() error
}

// with calls f in a new session, and then closes the session's clients in reverse order.
func (e endpoint) with(ctx context.Context, f func(*session) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &session{endpoint: e, ctx: ctx}
	err := f(s)
	for _, closeClient := range slices.Backward(s.closers) {
		err = errors.Join(err, closeClient())
	}
	return err
}

// eventually repeats f in new sessions while its error is retriable.
func (e endpoint) eventually(ctx context.Context, f func(*session) error) error {
	return e.attempts(ctx, func(ctx context.Context) error { return e.with(ctx, f) })
}

func (s *session) onClose(f func() error) { s.closers = append(s.closers, f) }

func (s *session) release(f func()) {
	s.onClose(func() error {
		f()
		return nil
	})
}

func (s *session) addr(listener string) string { return s.cluster.ListenerAddrs(listener)[s.broker] }

// trust verifies brokers, and presents no certificate.
func (s *session) trust() *tls.Config {
	return &tls.Config{RootCAs: s.certificate.RootCAs, ServerName: "127.0.0.1"}
}

// dial returns a connection that ends with the session.
func (s *session) dial(listener string) (net.Conn, error) {
	conn, err := (&tls.Dialer{Config: s.trust()}).DialContext(s.ctx, "tcp", s.addr(listener))
	if err == nil {
		context.AfterFunc(s.ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

func (s *session) httpClient() *http.Client {
	transport := &http.Transport{TLSClientConfig: s.trust()}
	s.release(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// restClient calls a JSON API with the session's password.
type restClient struct {
	login
	client *http.Client
	base   string
}

func (s *session) rest(listener, prefix string) restClient {
	return restClient{s.login, s.httpClient(), "https://" + s.addr(listener) + prefix}
}

// call sends a request such as "GET /topics", and decodes the response into out, if there are both. The headers are
// pairs of a name and a value.
func (c restClient) call(ctx context.Context, request, body string, out any, headers ...string) error {
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	if c.user != "" {
		req.SetBasicAuth(c.user, c.password)
	}
	req.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	switch {
	case resp.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s: %w", request, &statusError{resp.StatusCode, string(text)})
	case err != nil || out == nil || len(text) == 0:
		return err
	}
	return json.Unmarshal(text, out)
}

// statusError is an HTTP response that reports a failure.
type statusError struct {
	status int
	body   string
}

func (e *statusError) Error() string { return fmt.Sprintf("status %d: %s", e.status, e.body) }

// says reports whether an error has a text.
func says(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

// unless drops an error with a text, such as the one for a resource that an earlier attempt has created.
func unless(text string, err error) error {
	if says(err, text) {
		return nil
	}
	return err
}

// expect compares the printed forms of two values.
func expect(what string, got, want any) error {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		return permanent{fmt.Errorf("wrong %s: got %v, want %v", what, got, want)}
	}
	return nil
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// closeAtEnd interrupts a client that takes no context, until stop is called.
func closeAtEnd(ctx context.Context, c io.Closer) (stop func() bool) {
	return context.AfterFunc(ctx, func() { _ = c.Close() })
}
