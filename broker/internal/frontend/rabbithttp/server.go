// Package rabbithttp serves the part of RabbitMQ's management HTTP API that tools depend on.
// docs/protocols/rabbitmq-management.md describes it.
package rabbithttp

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

const (
	protocolName, listener = "rabbitmq-http", "RABBITMQ_HTTP"
	hostsFlag              = "rabbitmq-http-hosts"

	requestTimeout, importTimeout = 30 * time.Second, 10 * time.Minute
	// requestsMax bounds the requests in progress, and so the lists and messages in memory. Others wait.
	requestsMax = 16
)

// Protocol is the entry for the registry.
var Protocol = &server.Protocol{
	Name: protocolName, Title: "RabbitMQ management API", Listener: listener,
	Flags: func(fs *pflag.FlagSet) {
		fs.String(hostsFlag, "",
			"further host names, separated by commas, at which the RabbitMQ management API answers without authentication")
	},
	Start: start,
}

type endpoint struct {
	front   *server.Server
	host    server.Host
	login   *server.HTTPLogin
	origins http.CrossOriginProtection
	running *server.Budget // counts requests
}

func start(front *server.Server, h server.Host) error {
	login, err := server.NewHTTPLogin(front, h, listener, hostsFlag)
	front.HandleHTTP(server.HTTP{
		Handler:  &endpoint{front: front, host: h, running: front.NewSlots("slots", requestsMax), login: login},
		NotReady: func(w http.ResponseWriter, _ *http.Request, err error) { failed(err.Error()).write(w) },
	})
	return err
}

func (s *endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	session, err := s.admit(r)
	if err != nil {
		replyTo(nil, err).write(w)
		return
	}
	route, err := match(r)
	if err != nil {
		replyTo(nil, err).write(w)
		return
	}
	defer func(began time.Time) { s.front.OnRequest(route.name(), time.Since(began)) }(time.Now())
	ctx, release := s.front.WhileValid(r.Context(), session)
	defer release()
	ctx, cancel := context.WithTimeout(ctx, route.timeout())
	defer cancel()
	q := &request{Request: r, server: s, ctx: ctx, who: session.Principal, vhost: r.PathValue("vhost"),
		memory: server.Account{Budget: s.front.Memory.ShareOf(session.Principal)},
		slot:   server.Account{Budget: s.running.ShareOf(session.Principal)}}
	defer q.memory.Close()
	defer q.slot.Close()
	q.Admin = mqadmin.Admin{Broker: s.front.Access(q.caller())}
	reply := replyTo(q.run(route))
	defer q.evictIfSlow(getBytesMax)()
	reply.write(w)
}

// admit authenticates a request, and refuses those that a foreign site makes a browser send.
func (s *endpoint) admit(r *http.Request) (api.Session, error) {
	if err := s.origins.Check(r); err != nil {
		return api.Session{}, problem(http.StatusForbidden, "forbidden", err.Error())
	}
	session, err := s.login.Authenticate(r, "")
	if errors.Is(err, server.ErrMisdirected) {
		err = problem(http.StatusMisdirectedRequest, "misdirected_request", err.Error())
	}
	return session, err
}
