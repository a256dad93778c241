// Package pulsarhttp serves Pulsar's admin API and HTTP lookup. docs/protocols/pulsar-admin.md describes them.
package pulsarhttp

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

const (
	protocolName, listener = "pulsar-http", "PULSAR_HTTP"
	hostsFlag              = "pulsar-http-hosts"

	requestTimeout = 25 * time.Second
	// slots bounds the requests in progress, and so the responses in memory. Other requests wait.
	slots = 32
)

// Protocol is the entry for protocols.All.
var Protocol = &server.Protocol{
	Name: protocolName, Title: "Pulsar admin API", Listener: listener,
	Flags: func(fs *pflag.FlagSet) {
		fs.String(hostsFlag, "",
			"further host names, separated by commas, at which the Pulsar admin API answers without authentication")
	},
	Start: start,
}

type endpoint struct {
	front   *server.Server
	host    server.Host
	admin   *admin.Service
	login   *server.HTTPLogin
	origins http.CrossOriginProtection
	slots   *server.Budget
}

func start(front *server.Server, h server.Host) error {
	login, err := server.NewHTTPLogin(front, h, listener, hostsFlag)
	s := &endpoint{front: front, host: h, admin: admin.New(front, h), login: login, slots: front.NewSlots("slots", slots)}
	mux := http.NewServeMux()
	for _, route := range routes() {
		mux.HandleFunc(route.pattern, func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, route) })
	}
	front.HandleHTTP(server.HTTP{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// Clients encode names as in a form, and some end a path with a slash.
			path := strings.ReplaceAll(strings.TrimRight(r.URL.EscapedPath(), "/"), "+", "%20")
			if u, err := r.URL.Parse("/" + strings.TrimLeft(path, "/")); err == nil {
				r.URL.Path, r.URL.RawPath = u.Path, u.RawPath
			}
			mux.ServeHTTP(w, r)
		}),
		NotReady: func(w http.ResponseWriter, _ *http.Request, err error) {
			respond(w, nil, refuse(http.StatusServiceUnavailable, "%v", err))
		},
	})
	return err
}

func (s *endpoint) serve(w http.ResponseWriter, r *http.Request, route route) {
	session, err := s.admit(r)
	if err != nil {
		respond(w, nil, err)
		return
	}
	defer func(began time.Time) { s.front.OnRequest(route.name, time.Since(began)) }(time.Now())
	ctx, release := s.front.WhileValid(r.Context(), session)
	defer release()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	broker := s.front.Access(api.Caller{
		Principal: session.Principal, ClientID: protocolName, Host: server.HostOf(r.RemoteAddr), Listener: listener})
	q := &request{Request: r, endpoint: s, broker: broker, ctx: ctx, tenant: r.PathValue("tenant"),
		memory: server.Account{Budget: s.front.Memory.ShareOf(session.Principal)},
		slot:   server.Account{Budget: s.slots.ShareOf(session.Principal)}}
	defer q.memory.Close()
	defer q.slot.Close()
	result, err := q.run(route.handle)
	q.memory.Release(q.memory.Held())
	defer q.slot.Budget.Evict(server.ConnOf(r), server.TransferTime(bodyBytesMax))()
	respond(w, result, err)
}

// admit authenticates a request, and refuses those that a foreign site makes a browser send.
func (s *endpoint) admit(r *http.Request) (api.Session, error) {
	if err := s.origins.Check(r); err != nil {
		return api.Session{}, refuse(http.StatusForbidden, "%v", err)
	}
	session, err := s.login.Authenticate(r, "")
	if err != nil {
		return session, err
	}
	return session, server.AdmitTenant(server.ConnOf(r), session.Principal)
}
