// Package rabbithttp serves the part of RabbitMQ's management HTTP API that tools depend on.
// docs/reference/rabbitmq-management.md describes it.
package rabbithttp

import (
	"context"
	"net/http"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

const (
	protocolName, listener = "rabbitmq-http", "RABBITMQ_HTTP"

	requestTimeout, importTimeout = 30 * time.Second, 10 * time.Minute
	// requestsMax bounds the requests in progress, and so the lists and messages in memory. Others wait.
	requestsMax = 16
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: protocolName, Title: "RabbitMQ management API", Listener: listener,
	Flags: func(fs *pflag.FlagSet) {
		rest.HostsFlag(fs, protocolName, "RabbitMQ management API")
	},
	Start: start,
}

type endpoint struct {
	front  *server.Server
	host   server.Host
	router *rest.Router[*route]
}

func start(front *server.Server, h server.Host) error {
	s := &endpoint{front: front, host: h, router: newRouter()}
	return rest.Handle(front, h, rest.API{
		Listener: listener, Administrative: true, Slots: requestsMax, ResponseBytes: getBytesMax, Route: s.route,
		Respond: func(w http.ResponseWriter, _ *http.Request, result any, err error) { replyTo(result, err).write(w) },
	})
}

func (s *endpoint) route(r *http.Request) (rest.Call, rest.Handler, error) {
	found, refusal := s.router.Match(r, rest.Path(r))
	if refusal != nil {
		return rest.Call{}, nil, refusal
	}
	handle := func(ctx context.Context, in *rest.Request) (any, error) {
		q := &request{Request: r, Admin: mqadmin.Admin{Broker: in.Broker}, server: s, in: in, ctx: ctx,
			who: in.Caller.Principal, vhost: r.PathValue("vhost")}
		return q.run(found)
	}
	return rest.Call{Name: found.name(), Usage: found.usage(), Timeout: found.timeout()}, handle, nil
}
