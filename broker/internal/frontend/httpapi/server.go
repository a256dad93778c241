// Package httpapi serves the HTTP API, which openapi.yaml and docs/protocols/http.md describe. It keeps no state
// between requests, so any broker serves any request.
package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	protocolName, listener = "http", "HTTP"
	hostsFlag, originsFlag = "http-hosts", "http-cors-origins"
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: protocolName, Title: "HTTP API", Listener: listener,
	Flags: func(fs *pflag.FlagSet) {
		fs.String(hostsFlag, "",
			"further host names, separated by commas, at which the HTTP API answers without authentication")
		fs.String(originsFlag, "",
			"origins, separated by commas, whose web pages may call the HTTP API, or * for all; empty: CORS is off")
	},
	Start: start,
}

type endpoint struct {
	front   *server.Server
	host    server.Host
	login   *server.HTTPLogin
	origins origins
}

func start(front *server.Server, h server.Host) error {
	login, err := server.NewHTTPLogin(front, h, listener, hostsFlag)
	if err != nil {
		return err
	}
	allowed, err := parseOrigins(strings.Fields(strings.ReplaceAll(h.Flags.Lookup(originsFlag).Value.String(), ",", " ")))
	s := &endpoint{front: front, host: h, origins: allowed, login: login}
	front.HandleHTTP(server.HTTP{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, nil) }),
		NotReady: func(w http.ResponseWriter, r *http.Request, err error) {
			s.serve(w, r, refuse(http.StatusServiceUnavailable, "%v", err))
		},
	})
	return err
}

func (s *endpoint) serve(w http.ResponseWriter, r *http.Request, notReady error) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if s.origins.answer(w, r) {
		return
	}
	q := &request{Request: r, server: s, w: w, control: http.NewResponseController(w),
		memory: server.Account{Budget: s.front.Memory}}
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
	session, err := q.server.login.Authenticate(q.Request, q.query.Get("access_token"))
	if errors.Is(err, server.ErrMisdirected) {
		return refuse(http.StatusMisdirectedRequest, "%v", err)
	} else if err != nil {
		return err
	}
	if err := server.AdmitTenant(server.ConnOf(q.Request), session.Principal); err != nil {
		return err
	}
	q.memory.Budget = front.Memory.ShareOf(session.Principal)
	defer func(began time.Time) { front.OnRequest(q.call.name, time.Since(began)) }(time.Now())
	ctx, release := front.WhileValid(q.Context(), session)
	defer release()
	q.ctx, q.broker = ctx, front.Access(api.Caller{
		Principal: session.Principal, ClientID: protocolName, Host: server.HostOf(q.RemoteAddr), Listener: listener,
	})
	if err := server.Throttle(ctx, q.broker, q.call.usage); err != nil {
		return err
	}
	if err := q.server.checkLevel(); err != nil {
		return err
	}
	return q.call.handle(q)
}

// checkLevel refuses requests during an upgrade, because older brokers do not serve what this one forwards.
func (s *endpoint) checkLevel() error {
	const needed = feature.Schemas // the release that added both
	level, err := s.host.Level(needed, api.CodeCoordinatorNotAvailable)
	if err == nil && level < needed {
		return refuse(http.StatusServiceUnavailable,
			"the HTTP API needs feature level %d and the cluster has %d: upgrade all brokers first", needed, level)
	}
	return err
}
