package kafka

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// unknown is a connection of a client that has not logged in.
type unknown struct{ net.Conn }

func (unknown) Known()                        {}
func (unknown) Session() (api.Session, error) { return api.Session{}, nil }

// oneLogin lets a client log in whose second message is "please".
type oneLogin struct{ api.NoLogins }

type pleading struct{ steps int }

func (oneLogin) Begin(api.Mechanism, string) (api.Login, error) { return &pleading{}, nil }

func (p *pleading) Step(_ context.Context, message []byte) ([]byte, bool, error) {
	p.steps++
	if p.steps == 2 && string(message) != "please" {
		return nil, false, api.Errorf(api.CodeAuthenticationFailed, "no")
	}
	return []byte("and?"), p.steps == 2, nil
}
func (p *pleading) Session() api.Session {
	return api.Session{Principal: api.Principal{Type: "User", Name: "ada"}}
}

// strangers is a listener on which clients have to log in.
type strangers struct{ net.Listener }

func (l strangers) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	return unknown{nc}, err
}

func dialStranger(t *testing.T) *wire {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := New(api.Open(newFake()), Options{Self: 1, Logins: oneLogin{}})
	done := make(chan error, 1)
	go func() { done <- s.Serve(api.DefaultKafkaListener, strangers{l}) }()
	t.Cleanup(func() {
		s.Stop(t.Context())
		<-done
	})
	return dial(t, l.Addr().String())
}

func authenticate(message string) *kmsg.SASLAuthenticateRequest {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version, req.SASLAuthBytes = 2, []byte(message)
	return req
}

func handshake() *kmsg.SASLHandshakeRequest {
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Version, req.Mechanism = 1, "PLAIN"
	return req
}

// A client that has not logged in can ask for the versions of the APIs, and can log in. Everything else ends the
// connection.
func TestStrangers(t *testing.T) {
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Version = 9
	for name, c := range map[string]struct {
		before []kmsg.Request
		last   kmsg.Request // after which the connection ends
		code   int16        // of its answer; 0: there is none
	}{
		"another request":     {[]kmsg.Request{kmsg.NewPtrApiVersionsRequest()}, metadata, 0},
		"in the middle of it": {[]kmsg.Request{handshake(), authenticate("hello")}, metadata, 0},
		"a large request":     {nil, authenticate(string(make([]byte, strangerRequestMax))), 0},
		"the wrong word": {[]kmsg.Request{handshake(), authenticate("hello")}, authenticate("now"),
			errSaslAuthenticationFailed},
		"without a handshake": {nil, authenticate("please"), errIllegalSaslState},
		"a login that was begun": {[]kmsg.Request{handshake(), authenticate("hello"), handshake(), authenticate("hello")},
			authenticate("now"), errSaslAuthenticationFailed},
	} {
		t.Run(name, func(t *testing.T) {
			w := dialStranger(t)
			for _, req := range c.before {
				ask[kmsg.Response](w, req)
			}
			if c.code != 0 {
				if got := ask[*kmsg.SASLAuthenticateResponse](w, c.last).ErrorCode; got != c.code {
					t.Errorf("error %d, want %d", got, c.code)
				}
			} else {
				w.send(c.last, 1)
			}
			w.closed()
		})
	}
	w := dialStranger(t)
	ask[kmsg.Response](w, handshake())
	ask[kmsg.Response](w, authenticate("hello"))
	if r := ask[*kmsg.SASLAuthenticateResponse](w, authenticate("please")); r.ErrorCode != errNone ||
		string(r.SASLAuthBytes) != "and?" {
		t.Errorf("%+v", r)
	}
	if r := ask[*kmsg.MetadataResponse](w, metadata); len(r.Brokers) == 0 {
		t.Errorf("after the login: %+v", r)
	}
}

// A client that does not log in and says nothing is disconnected soon.
func TestSilentStranger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		s := New(api.Open(newFake()), Options{})
		began := time.Now()
		newConn(s, api.DefaultKafkaListener, unknown{ours}).run()
		if took := time.Since(began); took != strangerTimeout {
			t.Errorf("after %s", took)
		}
	})
}
