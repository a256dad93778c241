package server

import (
	"bufio"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
)

const (
	headerV1    = "PROXY TCP4 192.0.2.1 127.0.0.1 4000 5000\r\n"
	signatureV2 = "\r\n\r\n\x00\r\nQUIT\n"
	headerV2    = signatureV2 + "\x21\x11\x00\x0c\xc0\x00\x02\x02\x7f\x00\x00\x01\x0f\xa0\x13\x88"
)

// echo serves clients their host and their first line.
func echo(t *testing.T, proxies string) (addr string) {
	s := NewServer(Config{Proxies: []netip.Prefix{netip.MustParsePrefix(proxies)}})
	s.HandleTCP(func(c *Client) {
		if plainSocket(c.Conn) == nil {
			t.Error("the connection cannot use writev")
		}
		line, _ := bufio.NewReader(c).ReadBytes('\n')
		_ = WriteBuffers(c.Conn, net.Buffers{[]byte(HostOf(c.RemoteAddr().String()) + " "), line})
	})
	return listen(t, s)
}

func TestProxyProtocol(t *testing.T) {
	addr := echo(t, "127.0.0.0/8")
	slow := send(t, addr, headerV2[:20]) // delays no other connection
	long := strings.Repeat("x", 1000) + "\n"
	for _, c := range []struct{ name, request, want string }{
		{"version 1", headerV1 + long, "192.0.2.1 " + long},
		{"version 2", headerV2 + "hi\n", "192.0.2.2 hi\n"},
		{"IPv6", "PROXY TCP6 2001:db8::1 ::1 1 2\r\nhi\n", "2001:db8::1 hi\n"},
		{"unknown client", "PROXY UNKNOWN\r\nhi\n", "127.0.0.1 hi\n"},
		{"health check", signatureV2 + "\x20\x00\x00\x00hi\n", "127.0.0.1 hi\n"},
		{"a second header is data", headerV2 + headerV1, "192.0.2.2 " + headerV1},
		{"no header", "hi\n", ""},
		{"bad address", "PROXY TCP4 a b 1 2\r\nhi\n", ""},
		{"too long", signatureV2 + "\x21\x11\xff\xff", ""},
	} {
		if got := reply(t, send(t, addr, c.request)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
	_, _ = io.WriteString(slow, headerV2[20:]+"hi\n")
	if got := reply(t, slow); got != "192.0.2.2 hi\n" {
		t.Errorf("a header in two parts: %q", got)
	}
}

func TestHeaderOfUntrustedClientIsData(t *testing.T) {
	if got := reply(t, send(t, echo(t, "192.0.2.0/24"), headerV1)); got != "127.0.0.1 "+headerV1 {
		t.Errorf("got %q", got)
	}
}

type recorded struct {
	net.Conn
	from io.Reader
}

func (r recorded) Read(b []byte) (int, error) { return r.from.Read(b) }

// An accepted header leaves a valid address, and does not change the bytes after it.
func FuzzProxyHeader(f *testing.F) {
	f.Add(headerV1 + "data")
	f.Add(headerV2 + "data")
	f.Fuzz(func(t *testing.T, input string) {
		c := &proxiedConn{Conn: recorded{from: strings.NewReader(input)}, remote: &net.TCPAddr{IP: net.IPv6loopback}}
		if c.readHeader() != nil {
			return
		}
		rest, _ := io.ReadAll(c)
		if _, err := netip.ParseAddrPort(c.RemoteAddr().String()); err != nil || !strings.HasSuffix(input, string(rest)) {
			t.Errorf("address %v, data %q", c.RemoteAddr(), rest)
		}
	})
}
