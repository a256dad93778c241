// Package httpapi serves the HTTP API, which openapi.yaml and docs/protocols/http.md describe. It keeps no state
// between requests, so any broker serves any request.
package httpapi

import (
	"cmp"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
)

const (
	protocolName, listener = "http", "HTTP"
	hostsFlag, originsFlag = "http-hosts", "http-cors-origins"
)

// Protocol is the entry for the registry.
var Protocol = &frontend.Protocol{
	Name: protocolName, Title: "HTTP API", Listener: listener,
	Flags: func(fs *pflag.FlagSet) {
		fs.String(hostsFlag, "",
			"further host names, separated by commas, at which the HTTP API answers without authentication")
		fs.String(originsFlag, "",
			"origins, separated by commas, whose web pages may call the HTTP API, or * for all; empty: CORS is off")
	},
	Start: start,
}

type server struct {
	front   *frontend.Server
	host    frontend.Host
	names   []string // of this broker
	origins origins
}

func start(front *frontend.Server, h frontend.Host) error {
	list := func(flag string) []string {
		return strings.Fields(strings.ReplaceAll(h.Flags.Lookup(flag).Value.String(), ",", " "))
	}
	allowed, err := parseOrigins(list(originsFlag))
	machine, _ := os.Hostname()
	s := &server{front: front, host: h, origins: allowed, names: append(list(hostsFlag), h.AdvertiseHost, machine)}
	front.HandleHTTP(frontend.HTTP{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, nil) }),
		NotReady: func(w http.ResponseWriter, r *http.Request, err error) {
			s.serve(w, r, refuse(http.StatusServiceUnavailable, "%v", err))
		},
	})
	return err
}

func (s *server) serve(w http.ResponseWriter, r *http.Request, notReady error) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if s.origins.answer(w, r) {
		return
	}
	q := &request{Request: r, server: s, w: w, control: http.NewResponseController(w),
		memory: frontend.Account{Budget: s.front.Memory}}
	defer q.memory.Close()
	err := cmp.Or(s.origins.check(r), q.match(), notReady)
	if err == nil {
		err = q.run()
	}
	if err != nil {
		q.fail(err)
	}
}

func (q *request) run() error {
	front := q.server.front
	session, err := q.authenticate()
	if err != nil {
		return err
	}
	if err := frontend.AdmitTenant(frontend.ConnOf(q.Request), session.Principal); err != nil {
		return err
	}
	defer func(began time.Time) { front.OnRequest(q.call.name, time.Since(began)) }(time.Now())
	ctx, release := front.WhileValid(q.Context(), session)
	defer release()
	q.ctx, q.broker = ctx, front.Access(api.Caller{
		Principal: session.Principal, ClientID: protocolName, Host: frontend.HostOf(q.RemoteAddr), Listener: listener,
	})
	if err := frontend.Throttle(ctx, q.broker, q.call.usage); err != nil {
		return err
	}
	return q.call.handle(q)
}

func (q *request) authenticate() (api.Session, error) {
	conn, logins := frontend.ConnOf(q.Request), q.server.front.Logins
	session, err := api.SessionOf(conn)
	if err != nil {
		return session, api.Errorf(api.CodeAuthenticationFailed, "%w", err)
	}
	if session.Principal == api.Anonymous {
		if !frontend.OwnHost(q.Host, q.server.names) {
			err = refuse(http.StatusMisdirectedRequest,
				"authentication is disabled, so use an IP address, the broker's host name, or a name in --%s", hostsFlag)
		}
		return session, err
	}
	ctx, from := api.WithListener(q.Context(), listener), frontend.HostOf(q.RemoteAddr)
	scheme, token, _ := strings.Cut(q.Header.Get("Authorization"), " ")
	switch name, password, basic := q.BasicAuth(); {
	case basic:
		session, err = logins.Password(ctx, from, name, password)
	case strings.EqualFold(scheme, "Bearer"):
		session, err = logins.Token(ctx, from, token)
	case q.query.Has("access_token"): // an EventSource cannot set headers
		session, err = logins.Token(ctx, from, q.query.Get("access_token"))
	case scheme != "" || session.Principal == api.Principal{}:
		err = api.Errorf(api.CodeAuthenticationFailed, "use Basic or Bearer authentication, or a client certificate")
	}
	if err == nil {
		conn.Known()
	}
	return session, err
}
