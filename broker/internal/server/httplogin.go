package server

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// ErrMisdirected refuses a request whose Host header fails OwnHost. Answer it with status 421.
var ErrMisdirected = errors.New("authentication is disabled")

// HTTPLogin authenticates the requests of an HTTP listener.
type HTTPLogin struct {
	server              *Server
	listener, hostsFlag string
	names               []string // of this broker
}

// NewHTTPLogin reads further names of this broker from the flag hostsFlag.
func NewHTTPLogin(s *Server, h Host, listener, hostsFlag string) (*HTTPLogin, error) {
	more, err := h.Flags.GetString(hostsFlag)
	machine, _ := os.Hostname()
	names := append(strings.Fields(strings.ReplaceAll(more, ",", " ")), h.AdvertiseHost, machine)
	return &HTTPLogin{s, listener, hostsFlag, names}, err
}

// Authenticate uses the Authorization header, or else urlToken, or else the client certificate. It fails with
// CodeAuthenticationFailed, CodeThrottled or ErrMisdirected.
func (l *HTTPLogin) Authenticate(r *http.Request, urlToken string) (api.Session, error) {
	conn, logins := ConnOf(r), l.server.Logins
	session, err := api.SessionOf(conn)
	if err != nil {
		return session, api.Errorf(api.CodeAuthenticationFailed, "%w", err)
	}
	if session.Principal == api.Anonymous {
		if !OwnHost(r.Host, l.names) {
			err = fmt.Errorf("%w, so use an IP address, the broker's host name, or a name in --%s", ErrMisdirected, l.hostsFlag)
		}
		return session, err
	}
	ctx, from := api.WithListener(r.Context(), l.listener), HostOf(r.RemoteAddr)
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	switch name, password, basic := r.BasicAuth(); {
	case basic:
		session, err = logins.Password(ctx, from, name, password)
	case strings.EqualFold(scheme, "Bearer"):
		session, err = logins.Token(ctx, from, token)
	case urlToken != "":
		session, err = logins.Token(ctx, from, urlToken)
	case scheme != "" || session.Principal == api.Principal{}:
		err = api.Errorf(api.CodeAuthenticationFailed, "use Basic or Bearer authentication, or a client certificate")
	}
	if err == nil {
		conn.Known()
	}
	return session, err
}
