// Package registry serves the REST API of Confluent's Schema Registry. docs/concepts/schemas.md describes it.
package registry

import (
	"context"
	"net/http"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

const (
	protocolName, listener = "registry", "REGISTRY"

	requestTimeout = 25 * time.Second
	// slots bounds the requests in progress, and so the responses in memory. Other requests wait.
	slots = 32
)

// Protocol is the entry for frontend.All.
var Protocol = &server.Protocol{
	Name: protocolName, Title: "schema registry", Listener: listener,
	Flags: func(fs *pflag.FlagSet) {
		rest.HostsFlag(fs, protocolName, "schema registry")
	},
	Start: start,
}

func start(front *server.Server, h server.Host) error {
	router := newRouter()
	return rest.Handle(front, h, rest.API{
		Listener: listener, Slots: slots, ResponseBytes: bodyBytesMax, Respond: respond,
		Route: func(r *http.Request) (rest.Call, rest.Handler, error) {
			prefix, path := cutContext(r.Method, rest.Path(r))
			route, refusal := router.Match(r, path)
			if refusal != nil {
				return rest.Call{}, nil, rest.Errorf(refusal.Status, "HTTP %d %s", refusal.Status, refusal.Message)
			}
			handle := func(ctx context.Context, in *rest.Request) (any, error) {
				q := &request{Request: r, Registry: schemas.Resolving(in.Broker), broker: in.Broker, release: h.Version,
					ctx: ctx}
				return q.run(in, route, prefix)
			}
			return rest.Call{Name: route.name(), Usage: api.UsesTime, Timeout: requestTimeout}, handle, nil
		},
	})
}
