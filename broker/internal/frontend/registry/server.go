// Package registry serves the REST API of Confluent's Schema Registry. docs/concepts/schemas.md describes it.
package registry

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

const (
	protocolName, listener = "registry", "REGISTRY"
	hostsFlag              = "registry-hosts"

	requestTimeout = 25 * time.Second
	// slots bounds the requests in progress, and so the responses in memory. Other requests wait.
	slots = 32
)

// Protocol is the entry for protocols.All.
var Protocol = &server.Protocol{
	Name: protocolName, Title: "schema registry", Listener: listener,
	Flags: func(fs *pflag.FlagSet) {
		fs.String(hostsFlag, "",
			"further host names, separated by commas, at which the schema registry answers without authentication")
	},
	Start: start,
}

type endpoint struct {
	front   *server.Server
	version string
	login   *server.HTTPLogin
	origins http.CrossOriginProtection
	slots   *server.Budget
}

func start(front *server.Server, h server.Host) error {
	login, err := server.NewHTTPLogin(front, h, listener, hostsFlag)
	front.HandleHTTP(server.HTTP{
		Handler: &endpoint{front: front, version: h.Version, slots: front.NewSlots("slots", slots), login: login},
		NotReady: func(w http.ResponseWriter, r *http.Request, err error) {
			respond(w, r, nil, unavailable.Errorf("%v", err))
		},
	})
	return err
}

func (s *endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	session, err := s.admit(r)
	if err != nil {
		respond(w, r, nil, err)
		return
	}
	route, err := match(r)
	if err != nil {
		respond(w, r, nil, err)
		return
	}
	defer func(began time.Time) { s.front.OnRequest(route.name(), time.Since(began)) }(time.Now())
	ctx, release := s.front.WhileValid(r.Context(), session)
	defer release()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	broker := s.front.Access(api.Caller{
		Principal: session.Principal, ClientID: protocolName, Host: server.HostOf(r.RemoteAddr), Listener: listener})
	q := &request{Request: r, Registry: schemas.Client(broker), broker: broker, server: s, ctx: ctx,
		memory: server.Account{Budget: s.front.Memory.ShareOf(session.Principal)},
		slot:   server.Account{Budget: s.slots.ShareOf(session.Principal)}}
	defer q.memory.Close()
	defer q.slot.Close()
	result, err := q.run(route)
	q.memory.Release(q.memory.Held())
	defer q.slot.Budget.Evict(server.ConnOf(r), server.TransferTime(bodyBytesMax))()
	respond(w, r, result, err)
}

// admit authenticates a request, and refuses those that a foreign site makes a browser send.
func (s *endpoint) admit(r *http.Request) (api.Session, error) {
	if err := s.origins.Check(r); err != nil {
		return api.Session{}, schemas.Forbidden.Errorf("%v", err)
	}
	session, err := s.login.Authenticate(r, "")
	if errors.Is(err, server.ErrMisdirected) {
		return session, misdirected.Errorf("%v", err)
	} else if err != nil {
		return session, err
	}
	return session, server.AdmitTenant(server.ConnOf(r), session.Principal)
}
