package server

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
)

func TestNewConnectionsAreTurnedAwayWithAReset(t *testing.T) {
	stop := func(s *Server) { s.beginStop() }
	for name, tc := range map[string]struct {
		end                func(*Server)
		established, reset bool
	}{
		"stop":        {end: stop, reset: true},
		"diversion":   {end: func(s *Server) { s.Divert(errors.New("sick"), true) }, reset: true},
		"established": {end: stop, established: true},
		"other cause": {end: (*Server).CloseAll},
	} {
		t.Run(name, func(t *testing.T) {
			eachLayer(t, func(t *testing.T, s *Server, connect func() net.Conn) {
				s.HandleTCP(func(c *Client) {
					c.ResetWhileNew()
					if tc.established {
						Establish(c.Conn)
					}
					_, _ = io.WriteString(c, "x")
					_, _ = io.Copy(io.Discard, c)
				})
				nc := connect()
				if _, err := nc.Read(make([]byte, 1)); err != nil {
					t.Fatal(err)
				}
				tc.end(s)
				_, err := io.ReadAll(nc)
				if errors.Is(err, syscall.ECONNRESET) != tc.reset || !tc.reset && err != nil {
					t.Errorf("the connection ended with %v", err)
				}
			})
		})
	}
}

func TestStopResetsAnUnfinishedHandshake(t *testing.T) {
	identity, _ := certificates(t)
	s := NewServer(Config{Protect: func(_ string, l net.Listener, _ ...string) net.Listener {
		return identity.Listener(l)
	}})
	accepted := make(chan struct{})
	s.HandleTCP(func(c *Client) {
		c.ResetWhileNew()
		close(accepted)
		_, _ = c.Session()
	})
	nc := send(t, listen(t, s), "")
	<-accepted
	s.Stop(t.Context())
	if _, err := io.ReadAll(nc); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the connection ended with %v", err)
	}
}
