// Package httpapi serves the HTTP API, which openapi.yaml and docs/reference/http.md describe. It keeps no state
// between requests, so any broker serves any request.
package httpapi

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	protocolName, listener = "http", "HTTP"
	originsFlag            = "http-cors-origins"
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: protocolName, Title: "HTTP API", Listener: listener,
	Flags: func(fs *pflag.FlagSet) {
		rest.HostsFlag(fs, protocolName, "HTTP API")
		fs.String(originsFlag, "",
			"origins, separated by commas, whose web pages may call the HTTP API, or * for all; empty: CORS is off")
	},
	Start: start,
}

type endpoint struct {
	front   *server.Server
	host    server.Host
	rest    *rest.Server
	origins origins
}

func start(front *server.Server, h server.Host) error {
	restServer, err := rest.NewServer(front, h, listener)
	if err != nil {
		return err
	}
	allowed, err := parseOrigins(strings.Fields(strings.ReplaceAll(h.Flags.Lookup(originsFlag).Value.String(), ",", " ")))
	s := &endpoint{front: front, host: h, origins: allowed, rest: restServer}
	front.HandleHTTP(server.HTTP{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, nil) }),
		NotReady: func(w http.ResponseWriter, r *http.Request, err error) {
			s.serve(w, r, refuse(http.StatusServiceUnavailable, "%v", err))
		},
		DiscardBytes: discardBytesMax,
	})
	return err
}

func (s *endpoint) serve(w http.ResponseWriter, r *http.Request, notReady error) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if s.origins.answer(w, r) {
		return
	}
	q := &request{Request: r, server: s, w: w, control: http.NewResponseController(w), in: s.rest.NewRequest(r)}
	defer q.in.Close()
	err := cmp.Or(s.origins.check(r), q.match(), notReady)
	if err == nil {
		err = q.run()
	}
	if err != nil {
		q.fail(err)
	}
}

func (q *request) run() (err error) {
	if err := q.in.Admit(q.query.Get("access_token")); err != nil {
		return err
	}
	q.ctx, err = q.in.Begin(rest.Call{Name: q.call.name, Usage: q.call.usage})
	q.broker = q.in.Broker // also after an error, for the time in Retry-After
	if err != nil {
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
