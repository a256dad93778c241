// Package pulsarhttp serves Pulsar's admin API and HTTP lookup. docs/reference/pulsar-admin.md describes them.
package pulsarhttp

import (
	"context"
	"net/http"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

const (
	protocolName, listener = "pulsar-http", "PULSAR_HTTP"

	requestTimeout = 25 * time.Second
	// slots bounds the requests in progress, and so the responses in memory. Other requests wait.
	slots = 32
)

// Protocol is the entry for frontend.All.
var Protocol = &server.Protocol{
	Name: protocolName, Title: "Pulsar admin API", Listener: listener,
	Flags: func(fs *pflag.FlagSet) {
		rest.HostsFlag(fs, protocolName, "Pulsar admin API")
	},
	Start: start,
}

type endpoint struct {
	host       server.Host
	deliveries *server.Deliveries
	admin      *admin.Service
	router     *rest.Router[route]
}

func start(front *server.Server, h server.Host) error {
	front.Logins = server.PasswordTokens{Authenticator: front.Logins} // clients send both ports the same token
	s := &endpoint{host: h, deliveries: front.Deliveries, admin: admin.New(front, h), router: newRouter()}
	return rest.Handle(front, h, rest.API{
		Listener: listener, Slots: slots, ResponseBytes: bodyBytesMax, Route: s.route, Respond: respond,
	})
}

func (s *endpoint) route(r *http.Request) (rest.Call, rest.Handler, error) {
	found, refusal := s.router.Match(r, pathOf(r))
	if refusal != nil {
		found = route{name: "Unsupported", handle: unsupported}
	}
	handle := func(ctx context.Context, in *rest.Request) (any, error) {
		q := &request{Request: r, endpoint: s, broker: in.Broker, ctx: ctx, tenant: r.PathValue("tenant")}
		return q.run(in, found.handle)
	}
	return rest.Call{Name: found.name, Usage: api.UsesTime, Timeout: requestTimeout}, handle, nil
}
