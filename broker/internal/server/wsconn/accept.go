// Package wsconn lets a TCP protocol serve WebSocket clients on its own port.
//
// A protocol declares OriginsFlag among its flags, makes an Acceptor when it starts, and passes each connection to
// Accept. It reads and writes the result, and keeps using its server.Client for everything else.
package wsconn

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gobwas/ws"
	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// MaxHandshakeBytes limits the HTTP request that opens a WebSocket.
const MaxHandshakeBytes = 16 << 10

// OriginsFlag declares --PROTOCOL-origins.
func OriginsFlag(fs *pflag.FlagSet, protocol string) {
	fs.String(protocol+"-origins", "",
		"comma-separated origins of web pages that may open a WebSocket without a password, or *")
}

// Acceptor tells WebSocket clients from others.
type Acceptor struct {
	// Text sends each write that is valid UTF-8 as a text message. All others are binary.
	Text bool

	server                         *server.Server
	subprotocols, origins, ownHost []string
}

// NewAcceptor returns an Acceptor that selects the first of a client's subprotocols that is among the given ones.
func NewAcceptor(s *server.Server, h server.Host, subprotocols ...string) (*Acceptor, error) {
	origins, err := h.Flags.GetString(s.Name + "-origins")
	return &Acceptor{server: s, subprotocols: subprotocols, ownHost: []string{h.AdvertiseHost},
		origins: strings.Fields(strings.ToLower(strings.ReplaceAll(origins, ",", " ")))}, err
}

// Accept waits for the first byte, which must not be "G" in the plain protocol, and completes a WebSocket handshake if
// there is one. The caller sets the deadlines of the result.
func (a *Acceptor) Accept(c *server.Client) (*Conn, error) {
	a.server.ReadWithin(c, server.LoginTimeout)
	stream, err := a.accept(c.Conn, func() bool { return server.Authenticated(c.Conn) })
	if err == nil && stream.WebSocket() {
		c.NoteWebSocket()
	}
	return stream, err
}

func (a *Acceptor) accept(nc net.Conn, authenticated func() bool) (*Conn, error) {
	first := make([]byte, 1)
	if _, err := io.ReadFull(nc, first); err != nil {
		return nil, err
	}
	if first[0] != 'G' {
		return &Conn{Conn: nc, first: first}, nil
	}
	var host, origin string
	upgrader := ws.Upgrader{
		Protocol: func(p []byte) bool { return slices.Contains(a.subprotocols, string(p)) },
		OnHost:   func(h []byte) error { host = string(h); return nil },
		OnHeader: func(key, value []byte) error {
			if strings.EqualFold(string(key), "Origin") {
				origin = strings.ToLower(string(value))
			}
			return nil
		},
		OnBeforeUpgrade: func() (ws.HandshakeHeader, error) {
			// Any page can use a browser's network position and certificate, but only its own passwords.
			if authenticated() && !a.allows(origin, host) {
				return nil, ws.RejectConnectionError(ws.RejectionStatus(http.StatusForbidden),
					ws.RejectionReason("the origin is not listed in --"+a.server.Name+"-origins"))
			}
			return nil, nil
		},
	}
	_ = nc.SetWriteDeadline(time.Now().Add(server.StallTimeout))
	if _, err := upgrader.Upgrade(struct {
		io.Reader
		io.Writer
	}{io.LimitReader(io.MultiReader(bytes.NewReader(first), nc), MaxHandshakeBytes), nc}); err != nil {
		return nil, err
	}
	return &Conn{Conn: nc, frames: bufio.NewReaderSize(nc, 512), text: a.Text}, nc.SetWriteDeadline(time.Time{})
}

func (a *Acceptor) allows(origin, host string) bool {
	if origin == "" || slices.Contains(a.origins, "*") || slices.Contains(a.origins, origin) {
		return true
	}
	page, err := url.Parse(origin)
	if err != nil {
		return false
	}
	name := page.Hostname()
	return name == "localhost" || net.ParseIP(name).IsLoopback() ||
		name != "" && strings.EqualFold(name, server.HostOf(host)) && server.OwnHost(host, a.ownHost)
}
