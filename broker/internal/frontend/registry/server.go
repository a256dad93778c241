// Package registry serves the REST API of Confluent's Schema Registry. docs/concepts/schemas.md describes it.
package registry

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

const (
	protocolName, listener = "registry", "REGISTRY"
	hostsFlag              = "registry-hosts"

	requestTimeout = 25 * time.Second
	// slots bounds the requests in progress, and so the responses in memory. Other requests wait.
	slots = 32
)

// Protocol is the entry for protocols.All.
var Protocol = &frontend.Protocol{
	Name: protocolName, Title: "schema registry", Listener: listener,
	Flags: func(fs *pflag.FlagSet) {
		fs.String(hostsFlag, "",
			"further host names, separated by commas, at which the schema registry answers without authentication")
	},
	Start: start,
}

type server struct {
	front   *frontend.Server
	version string
	login   *frontend.HTTPLogin
	origins http.CrossOriginProtection
	slots   *frontend.Budget
}

func start(front *frontend.Server, h frontend.Host) error {
	login, err := frontend.NewHTTPLogin(front, h, listener, hostsFlag)
	front.HandleHTTP(frontend.HTTP{
		Handler: &server{front: front, version: h.Version, slots: front.NewSlots("slots", slots), login: login},
		NotReady: func(w http.ResponseWriter, r *http.Request, err error) {
			respond(w, r, nil, unavailable.Errorf("%v", err))
		},
	})
	return err
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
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
		Principal: session.Principal, ClientID: protocolName, Host: frontend.HostOf(r.RemoteAddr), Listener: listener})
	q := &request{Request: r, Registry: schemas.Client(broker), broker: broker, server: s, ctx: ctx,
		memory: frontend.Account{Budget: s.front.Memory.ShareOf(session.Principal)},
		slot:   frontend.Account{Budget: s.slots.ShareOf(session.Principal)}}
	defer q.memory.Close()
	defer q.slot.Close()
	result, err := q.run(route)
	q.memory.Release(q.memory.Held())
	defer q.slot.Budget.Evict(frontend.ConnOf(r), frontend.TransferTime(bodyBytesMax))()
	respond(w, r, result, err)
}

// admit authenticates a request, and refuses those that a foreign site makes a browser send.
func (s *server) admit(r *http.Request) (api.Session, error) {
	if err := s.origins.Check(r); err != nil {
		return api.Session{}, schemas.Forbidden.Errorf("%v", err)
	}
	session, err := s.login.Authenticate(r, "")
	if errors.Is(err, frontend.ErrMisdirected) {
		return session, misdirected.Errorf("%v", err)
	} else if err != nil {
		return session, err
	}
	return session, frontend.AdmitTenant(frontend.ConnOf(r), session.Principal)
}
