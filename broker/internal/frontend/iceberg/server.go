// Package iceberg serves the built-in catalog of the topics' tables, as a read-only Iceberg REST catalog.
//
// A caller has one namespace, which is that of its tenant. The catalog returns only metadata: clients read the files
// with credentials of their own.
package iceberg

import (
	"context"
	"net/http"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

const (
	protocolName, title, listener = "iceberg", "Iceberg REST catalog", "ICEBERG"

	requestTimeout = 25 * time.Second
	// slots bounds the requests in progress, and so the responses in memory. Other requests wait.
	slots = 16
	// responseBytes is the size of a large table's metadata.
	responseBytes = 16 << 20
)

// Protocol is the entry for frontend.All.
var Protocol = &server.Protocol{
	Name: protocolName, Title: title, Listener: listener,
	Flags: func(fs *pflag.FlagSet) { rest.HostsFlag(fs, protocolName, title) },
	Start: start,
}

func start(front *server.Server, h server.Host) error {
	front.Logins = server.PasswordTokens{Authenticator: front.Logins} // some engines cannot send Basic credentials
	router := newRouter()
	return rest.Handle(front, h, rest.API{
		Listener: listener, Slots: slots, ResponseBytes: responseBytes, Respond: respond,
		Route: func(r *http.Request) (rest.Call, rest.Handler, error) {
			route, refusal := router.Match(r, rest.Path(r))
			if refusal != nil {
				return rest.Call{}, nil, unrouted(r)
			}
			return rest.Call{Name: route.name, Usage: api.UsesTime, Timeout: requestTimeout}, route.run, nil
		},
	})
}

func (r route) run(ctx context.Context, q *rest.Request) (any, error) {
	if err := q.TakeSlots(ctx, 1, requestTimeout); err != nil {
		return nil, err
	}
	return r.handle(ctx, q)
}
