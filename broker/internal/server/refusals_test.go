package server

import (
	"errors"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

func TestRefusalAtATenantsLimitIsReported(t *testing.T) {
	full := api.Errorf(api.CodeThrottled, "the tenant has too many connections")
	var reported []api.Caller
	s := NewServer(Config{
		ConnectTenant: func(tenancy.Key) (func(), error) { return nil, full },
		RefusedConnection: func(who api.Caller, _ []string, why error) {
			if !errors.Is(why, full) {
				t.Errorf("the reason is %v", why)
			}
			reported = append(reported, who)
		},
	})
	c := &Conn{conns: s.Conns}
	c.client.listener, c.client.addr = "MQTT", "192.0.2.1:4000"
	c.user.Store(&api.Principal{Type: api.UserPrincipal, Name: "bob"}) // a connection that serves a user stays open
	ada := api.Principal{Type: api.UserPrincipal, Name: "ada"}
	if err := c.admit(ada, tenancy.Key("acme")); !errors.Is(err, full) {
		t.Errorf("got %v, want %v", err, full)
	}
	if want := []api.Caller{{Principal: ada, Host: "192.0.2.1", Listener: "MQTT"}}; !slices.Equal(reported, want) {
		t.Errorf("reported %v, want %v", reported, want)
	}
}
