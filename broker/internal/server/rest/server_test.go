package rest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const testMemory, testSlots, testBodyMax = 1 << 20, 2, 8

// users accepts the password "secret" for any name.
type users struct{ api.NoLogins }

func (users) Password(_ context.Context, _, name, password string) (api.Session, error) {
	if password != "secret" {
		return api.Session{}, api.Errorf(api.CodeAuthenticationFailed, "wrong password")
	}
	return api.Session{Principal: api.Principal{Type: api.UserPrincipal, Name: name}}, nil
}

// quotas throttles the user "greedy".
type quotas struct {
	api.Broker
	who string
}

func (quotas) Busy() func() { return func() {} }

func (q quotas) Throttled(api.Usage) time.Duration {
	if q.who == "greedy" {
		return time.Hour
	}
	return 0
}

// securedListener has connections whose clients must authenticate.
type securedListener struct{ net.Listener }

type securedConn struct{ net.Conn }

func (l securedListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	return securedConn{nc}, err
}

func (securedConn) Session() (api.Session, error) { return api.Session{}, nil }
func (securedConn) Known()                        {}

func echo(ctx context.Context, q *Request) (any, error) {
	if err := q.TakeSlots(ctx, 1, time.Minute); err != nil {
		return nil, err
	}
	body, err := q.ReadBody(ctx, testBodyMax)
	return q.Caller.Principal.Name + " sent " + string(body), err
}

// respond writes the result, or the status or code of the error.
func respond(w http.ResponseWriter, _ *http.Request, result any, err error) {
	if refusal, ok := errors.AsType[*Error](err); ok {
		result = refusal.Status
	} else if err != nil {
		result = api.CodeOf(err)
	}
	_, _ = fmt.Fprint(w, result)
}

// serve starts an API that echoes request bodies, and returns its URL. No tenant may connect to it.
func serve(t *testing.T, secured, administrative bool) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if secured {
		l = securedListener{l}
	}
	front := server.NewServer(server.Config{
		Name: "test", Logins: users{}, Memory: server.NewBudget(testMemory),
		Access:        func(c api.Caller) api.Broker { return quotas{who: c.Principal.Name} },
		ConnectTenant: func(tenancy.Key) (func(), error) { return nil, api.Errorf(api.CodePolicyViolation, "full") },
	})
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	HostsFlag(flags, "test", "test API")
	route := func(*http.Request) (Call, Handler, error) { return Call{Timeout: time.Minute}, echo, nil }
	err = Handle(front, server.Host{Flags: flags},
		API{Administrative: administrative, Slots: testSlots, Route: route, Respond: respond})
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = front.Serve("TEST", l) }()
	t.Cleanup(func() {
		front.Stop(context.Background())
		if !front.Memory.TryAcquire(testMemory) {
			t.Error("request memory was not released")
		}
	})
	return "http://" + l.Addr().String()
}

func post(t *testing.T, url, body string, edit func(*http.Request)) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Close = true
	edit(r)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The cases that take a slot outnumber the slots, so they also show that slots are released.
func TestSteps(t *testing.T) {
	url := serve(t, true, false)
	as := func(user, password string) func(*http.Request) {
		return func(r *http.Request) { r.SetBasicAuth(user, password) }
	}
	chunked := func(r *http.Request) { r.ContentLength = -1 }
	unchanged := func(*http.Request) {}
	for name, c := range map[string]struct {
		body string
		edit func(*http.Request)
		want any
	}{
		"accepted":           {"12345678", unchanged, "ada sent 12345678"},
		"chunked":            {"12345678", chunked, "ada sent 12345678"},
		"too large":          {"123456789", unchanged, 413},
		"too large, chunked": {"123456789", chunked, 413},
		"foreign site":       {"", func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") }, 403},
		"no credentials":     {"", func(r *http.Request) { r.Header.Del("Authorization") }, api.CodeAuthenticationFailed},
		"wrong password":     {"", as("ada", "guess"), api.CodeAuthenticationFailed},
		"tenant at limit":    {"", as(tenancy.NewKey("acme").Qualify("bob"), "secret"), api.CodePolicyViolation},
		"over quota":         {"", as("greedy", "secret"), api.CodeThrottled},
	} {
		got := post(t, url, c.body, func(r *http.Request) {
			r.SetBasicAuth("ada", "secret")
			c.edit(r)
		})
		if got != fmt.Sprint(c.want) {
			t.Errorf("%s: got %q, want %v", name, got, c.want)
		}
	}
}

func TestAdministrativeAPIServesATenantAtItsLimit(t *testing.T) {
	user := tenancy.NewKey("acme").Qualify("bob")
	got := post(t, serve(t, true, true), "a", func(r *http.Request) { r.SetBasicAuth(user, "secret") })
	if got != user+" sent a" {
		t.Errorf("got %q", got)
	}
}

func TestUnsecuredListenerRefusesForeignHostNames(t *testing.T) {
	url := serve(t, false, false)
	for host, want := range map[string]string{"localhost": api.Anonymous.Name + " sent a", "other.test": "421"} {
		if got := post(t, url, "a", func(r *http.Request) { r.Host = host }); got != want {
			t.Errorf("%s: got %q, want %q", host, got, want)
		}
	}
}
