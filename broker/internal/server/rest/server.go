// Package rest is the server of the listeners that have a REST API and take credentials in the Authorization header.
//
// A request passes these steps, and the first error ends it:
//
//  1. The origin check refuses a write that a foreign site has made a browser send.
//  2. Request.Admit authenticates the client, and counts the connection against its tenant's limit.
//  3. A Router finds the call.
//  4. Request.Begin ties the request to the session, applies the client's permissions and waits for its quota.
//  5. The protocol's handler takes a slot, reads the body and calls the broker.
//
// Handle runs all steps for an API whose responses are single values. A protocol that streams its responses or serves
// other origins makes a Server and calls the steps itself. Each protocol has its own table from errors to responses.
package rest

import (
	"context"
	"net"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// HostsFlag declares --PROTOCOL-hosts, which each protocol on this server needs. title names the API in the help.
func HostsFlag(fs *pflag.FlagSet, protocol, title string) {
	fs.String(hostsFlag(protocol), "",
		"further host names, separated by commas, at which the "+title+" answers without authentication")
}

func hostsFlag(protocol string) string { return protocol + "-hosts" }

// Server admits the requests of one listener.
type Server struct {
	front    *server.Server
	listener string
	names    []string                            // of this broker
	admit    func(net.Conn, api.Principal) error // counts a connection
	slots    *server.Budget                      // nil unless Handle has made the Server
}

// NewServer returns a Server for the listener with the given name.
func NewServer(front *server.Server, h server.Host, listener string) (*Server, error) {
	more, err := h.Flags.GetString(hostsFlag(front.Name))
	if err != nil {
		return nil, err
	}
	machine, _ := os.Hostname() // the other names work without it
	names := append(strings.Fields(strings.ReplaceAll(more, ",", " ")), h.AdvertiseHost, machine)
	return &Server{front: front, listener: listener, names: names, admit: server.AdmitTenant}, nil
}

// API is what a protocol gives to Handle.
type API struct {
	// Listener is the listener's name, as in server.Protocol.
	Listener string
	// Administrative exempts connections from their tenant's limit, so that an administrator can close others at that
	// limit. The shares of users and tenants still apply.
	Administrative bool
	// Slots bounds the requests in progress, and so the responses in memory. See Request.TakeSlots.
	Slots int64
	// ResponseBytes is the size of a large response. A client gets the time for that size while others wait.
	ResponseBytes int64
	// Route finds the call of an authenticated request.
	Route func(*http.Request) (Call, Handler, error)
	// Respond writes the result of a Handler, or else the error of any step. This package refuses with an *Error.
	Respond func(w http.ResponseWriter, r *http.Request, result any, err error)
}

// Handler carries out a request. ctx ends with the session, and after the Timeout of the Call.
type Handler func(ctx context.Context, q *Request) (result any, err error)

// Handle makes front serve an API.
func Handle(front *server.Server, h server.Host, a API) error {
	s, err := NewServer(front, h, a.Listener)
	if err != nil {
		return err
	}
	s.slots = front.NewSlots("slots", a.Slots)
	if a.Administrative {
		s.admit = server.AdmitUser
	}
	front.HandleHTTP(server.HTTP{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			q := s.NewRequest(r)
			defer q.Close()
			result, err := q.run(a.Route)
			defer q.EvictIfSlow(a.ResponseBytes)()
			a.Respond(w, r, result, err)
		}),
		NotReady: func(w http.ResponseWriter, r *http.Request, err error) {
			a.Respond(w, r, nil, Errorf(http.StatusServiceUnavailable, "%v", err))
		},
	})
	return nil
}

func (q *Request) run(route func(*http.Request) (Call, Handler, error)) (any, error) {
	if err := CheckOrigin(q.HTTP); err != nil {
		return nil, err
	}
	if err := q.Admit(""); err != nil {
		return nil, err
	}
	call, handle, err := route(q.HTTP)
	if err != nil {
		return nil, err
	}
	ctx, err := q.Begin(call)
	if err != nil {
		return nil, err
	}
	return handle(ctx, q)
}
