package audit

import (
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

type failedHandshake struct {
	net.Conn
	err error
}

func (failedHandshake) Known()               {}
func (failedHandshake) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv6loopback} }
func (c failedHandshake) Session() (api.Session, error) {
	return api.Session{}, fmt.Errorf("TLS handshake: %w", c.err)
}

// A load balancer's health check connects and then closes or resets the connection.
func TestHealthChecksAreNotFailedLogins(t *testing.T) {
	for cause, want := range map[error]int{
		io.EOF: 0,
		&net.OpError{Op: "read", Err: syscall.ECONNRESET}: 0,
		errors.New("unknown certificate authority"):       1,
	} {
		path := filepath.Join(t.TempDir(), "audit.log")
		l := open(t, Options{Path: path})
		c := &conn{failedHandshake{err: cause}, &listener{log: l}}
		if _, err := c.Session(); !errors.Is(err, cause) {
			t.Errorf("got %v, want %v", err, cause)
		}
		l.Close()
		if events := read(t, path); len(events) != want {
			t.Errorf("%v: got %+v, want %d events", cause, events, want)
		}
	}
}
