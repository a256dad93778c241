package server

import (
	"net"
	"net/http"
	"testing"
	"time"
)

// securedConn stands for the layer that package secure adds.
type securedConn struct {
	net.Conn
	encrypted, known bool
}

func (c securedConn) Encrypted() (encrypted, known bool) { return c.encrypted, c.known }
func (c securedConn) NetConn() net.Conn                  { return c.Conn }

func TestEncryptionAndProxyBelowOtherLayers(t *testing.T) {
	socket := &proxiedConn{}
	for nc, want := range map[net.Conn]Encryption{
		socket:                            EncryptionNone,
		securedConn{socket, false, false}: EncryptionUnknown,
		securedConn{socket, false, true}:  EncryptionNone,
		securedConn{socket, true, true}:   EncryptionTLS,
	} {
		c := &prefacedConn{Conn: &Conn{Conn: nc}}
		if got := EncryptionOf(c); got != want {
			t.Errorf("%+v: got %q, want %q", nc, got, want)
		}
		if r := new(http.Request).WithContext(WithConn(t.Context(), c)); !FromProxy(r, nil) {
			t.Errorf("%+v: the proxy is not recognised", nc)
		}
	}
}

func TestLaterTLSDoesNotHideAnUnencryptedClient(t *testing.T) {
	var recent recentClients
	now := time.Now()
	recent.add(Connection{Encryption: EncryptionNone}, now)
	recent.add(Connection{Encryption: EncryptionTLS}, now)
	if list := recent.list(now); len(list) != 2 {
		t.Errorf("got %+v", list)
	}
}
