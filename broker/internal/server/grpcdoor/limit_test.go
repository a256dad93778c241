package grpcdoor

import (
	"fmt"
	"net"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/preauth"
)

// endless is a connection whose client always has more to send.
type endless struct {
	net.Conn
	who    api.Principal
	port   int
	closed bool
}

func (e *endless) Read(b []byte) (int, error)    { return len(b), nil }
func (e *endless) RemoteAddr() net.Addr          { return &net.TCPAddr{Port: e.port} }
func (e *endless) Session() (api.Session, error) { return api.Session{Principal: e.who}, nil }
func (e *endless) Known()                        {}

func (e *endless) Close() error {
	e.closed = true
	return nil
}

// arriving is a listener with one connection that waits.
type arriving struct {
	net.Listener
	next net.Conn
}

func (a *arriving) Accept() (net.Conn, error) { return a.next, nil }

// TestStrangersAreBounded: a large unauthenticated sender is closed, and never an authenticated one.
func TestStrangersAreBounded(t *testing.T) {
	const share = preauth.BytesPerBroker / 8
	inner, piece := &arriving{}, make([]byte, share)
	l := NewUnsent(0, 0, nil).Listen(inner, 10)
	var all []*endless
	connect := func(who api.Principal) api.Conn {
		all = append(all, &endless{who: who, port: len(all)})
		inner.next = all[len(all)-1]
		nc, err := l.Accept()
		if err == nil {
			_, _, err = Credentials().ServerHandshake(nc)
		}
		if err != nil {
			t.Fatal(err)
		}
		return nc.(api.Conn)
	}
	send := func(c net.Conn, shares int, wantClosed string) {
		t.Helper()
		for range shares {
			_, _ = c.Read(piece)
		}
		closed := ""
		for _, e := range all {
			if e.closed {
				closed += fmt.Sprint(e.port)
			}
		}
		if closed != wantClosed {
			t.Fatalf("the connections %q are closed instead of %q", closed, wantClosed)
		}
	}
	var nobody api.Principal
	allowed, user, first, second := connect(api.Anonymous), connect(nobody), connect(nobody), connect(nobody)
	send(allowed, 20, "")
	send(user, 6, "") // its first call
	user.Known()
	send(user, 20, "")
	send(first, 5, "")
	send(second, 3, "")
	send(second, 1, "2")
	send(second, 4, "2")
	send(second, 1, "23")
}
