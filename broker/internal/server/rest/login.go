package rest

import (
	"net/http"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

var sameOrigin http.CrossOriginProtection

// CheckOrigin refuses a write that a foreign site has made a browser send, with the browser's stored credentials.
func CheckOrigin(r *http.Request) error {
	if err := sameOrigin.Check(r); err != nil {
		return Errorf(http.StatusForbidden, "%v", err)
	}
	return nil
}

// authenticate uses the Authorization header, or else urlToken, or else the client certificate.
func (s *Server) authenticate(r *http.Request, urlToken string) (api.Session, error) {
	conn, logins := server.ConnOf(r), s.front.Logins
	session, err := api.SessionOf(conn)
	if err != nil {
		return session, api.Errorf(api.CodeAuthenticationFailed, "%w", err)
	}
	if session.Principal == api.Anonymous {
		if !server.OwnHost(r.Host, s.names) {
			err = Errorf(http.StatusMisdirectedRequest,
				"authentication is disabled, so use an IP address, the broker's host name, or a name in --%s",
				hostsFlag(s.front.Name))
		}
		return session, err
	}
	ctx, from := api.WithListener(r.Context(), s.listener), server.HostOf(r.RemoteAddr)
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
