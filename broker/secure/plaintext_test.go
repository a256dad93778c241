package secure

import (
	"crypto/tls"
	"errors"
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestPlaintextListener(t *testing.T) {
	dir := authority(t)
	for name, c := range map[string]struct {
		mode             Mode
		allowed, refused bool
		who              api.Principal
		unauthenticated  int
	}{
		"an allowed address must log in": {mode: Require, allowed: true, unauthenticated: 1},
		"another address needs TLS":      {mode: Require, refused: true},
		"an open cluster stays open":     {mode: Prefer, who: api.Anonymous},
	} {
		t.Run(name, func(t *testing.T) {
			i := open(t, filepath.Join(dir, "1"), c.mode)
			addr, met := listenBy(t, func(l net.Listener) net.Listener {
				return i.PlaintextListener(l, func(net.Addr) bool { return c.allowed }, Mapping{})
			})
			err := echo(tls.Client(dial(t, addr), clientConfig(t, filepath.Join(dir, "alice"))))
			if m := <-met; err != nil || m.who.Name != "alice" {
				t.Fatalf("with TLS: %v, %v", m.who, err)
			}
			err = echo(dial(t, addr))
			m := <-met
			if (err != nil) != c.refused || m.who != c.who {
				t.Fatalf("without TLS: %v, %v", m.who, err)
			}
			if c.refused {
				return
			}
			if served, _ := m.nc.(*Conn).l.pending.Usage(); served != c.unauthenticated {
				t.Errorf("%d connections count as unauthenticated", served)
			}
			if err := i.Verify(m.nc, "2"); errors.Is(err, ErrImpostor) != (c.mode == Require) {
				t.Errorf("as a broker: %v", err)
			}
		})
	}
}

func TestPlaintextListenerClosesSilentConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		c := &Conn{Conn: ours, l: &listener{identity: &Identity{}, plaintextFrom: func(net.Addr) bool { return true }}}
		began := time.Now()
		if _, err := c.Session(); err == nil || time.Since(began) != handshakeTimeout {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
		if _, known := c.Encrypted(); known {
			t.Error("a client that has sent nothing counts as unencrypted")
		}
	})
}
