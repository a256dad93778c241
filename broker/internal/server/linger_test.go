package server

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/client"
)

// eachLayer runs a test without and with TLS. connect serves one connection, and returns the client's end.
func eachLayer(t *testing.T, test func(t *testing.T, s *Server, connect func() net.Conn)) {
	t.Run("plain", func(t *testing.T) {
		s := NewServer(Config{})
		test(t, s, func() net.Conn { return send(t, listen(t, s), "") })
	})
	t.Run("TLS", func(t *testing.T) {
		identity, config := certificates(t)
		s := NewServer(Config{Protect: func(_ string, l net.Listener, _ ...string) net.Listener {
			return secure.Ending(identity.Listener(l))
		}})
		test(t, s, func() net.Conn { return tls.Client(send(t, listen(t, s), ""), config) })
	})
}

func certificates(t *testing.T) (*secure.Identity, *tls.Config) {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	root := t.TempDir()
	dir := filepath.Join(root, "1")
	ca, _, err := secure.OpenAuthority(root)
	check(err)
	check(ca.IssueBroker(dir, "1", nil, time.Hour))
	identity, err := secure.Open(dir, secure.Require)
	check(err)
	config, err := client.LoadTLS(dir)
	check(err)
	config.ServerName = "127.0.0.1"
	return identity, config
}

func TestCloseWithUnreadInput(t *testing.T) {
	last := strings.Repeat("x", 32<<10)
	for name, end := range map[string]func(*Client){
		"return": func(*Client) {},
		"StopReading": func(c *Client) {
			StopReading(c.Conn)
			_, _ = io.Copy(io.Discard, c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachLayer(t, func(t *testing.T, s *Server, connect func() net.Conn) {
				s.HandleTCP(func(c *Client) {
					_, _ = c.Session() // the certificate authenticates the client
					_, _ = c.Read(make([]byte, 1))
					_, _ = io.WriteString(c, last)
					end(c)
				})
				nc := connect()
				if _, err := nc.Write(make([]byte, 16<<20)); err != nil { // more than the sockets' buffers hold
					t.Fatalf("sending after the handler's end: %v", err)
				}
				if got, err := io.ReadAll(nc); err != nil || string(got) != last {
					t.Fatalf("got %d of %d bytes: %v", len(got), len(last), err)
				}
			})
		})
	}
}

func TestLingeringEndsWithSilence(t *testing.T) {
	t.Parallel()
	s, closed := NewServer(Config{}), make(chan struct{})
	s.Conns.OnClose = func(net.Addr) { close(closed) }
	s.HandleTCP(func(*Client) {})
	send(t, listen(t, s), "unread")
	select {
	case <-closed:
	case <-time.After(time.Minute):
		t.Fatal("the connection stays open")
	}
}

func TestLingeringEndsAfterManyBytes(t *testing.T) {
	s := NewServer(Config{})
	s.HandleTCP(func(*Client) {})
	nc, chunk := send(t, listen(t, s), ""), make([]byte, 1<<20)
	for range 2 * lingerBytes / len(chunk) {
		if _, err := nc.Write(chunk); err != nil {
			return
		}
	}
	t.Fatal("the server keeps reading")
}

func TestAwaitCloseLetsTheClientCloseFirst(t *testing.T) {
	eachLayer(t, func(t *testing.T, s *Server, connect func() net.Conn) {
		returned := make(chan struct{})
		s.HandleTCP(func(c *Client) {
			defer close(returned)
			_, _ = c.Read(make([]byte, 1))
			c.AwaitClose(time.Hour)
		})
		nc := connect()
		if _, err := io.WriteString(nc, "more than the handler reads"); err != nil {
			t.Fatal(err)
		}
		_ = nc.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		if _, err := nc.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("before the client has closed: %v", err)
		}
		_ = nc.(interface{ CloseWrite() error }).CloseWrite() // with TLS, the socket stays open
		select {
		case <-returned:
		case <-time.After(time.Minute):
			t.Fatal("the client's end goes unnoticed")
		}
	})
}
