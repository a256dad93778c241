package tenantstore

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

const securedTimeout = 2 * time.Second

// methodSecured fails with CodePolicyViolation on a broker that does not authenticate its clients.
var methodSecured = calls.Method[struct{}, struct{}]{Number: peercall.TenantsSecured, Request: calls.Nothing,
	Response: calls.Nothing}

// Serve answers other brokers.
func (e *Engine) Serve() {
	methodSecured.Handle(e.Route.Peers, func(context.Context, struct{}) (none struct{}, _ error) {
		if e.Secured {
			return none, nil
		}
		return none, api.Errorf(api.CodePolicyViolation,
			"tenants need a secured cluster: restart broker %d with --tls-dir and --tls-mode require", e.Route.ID)
	})
}

var errUnsecured = api.Errorf(api.CodePolicyViolation,
	"tenants need a secured cluster: start all brokers with --tls-dir and --tls-mode require")

// CheckSecured refuses tenants in a cluster that does not authenticate its clients.
func (e *Engine) CheckSecured(ctx context.Context) error {
	if !e.Secured {
		return errUnsecured
	}
	return e.checkBrokersSecured(ctx, e.Route.Metadata.Latest())
}

// checkBrokersSecured refuses the first tenant while it would stop a running broker. It ignores unreachable brokers.
func (e *Engine) checkBrokersSecured(ctx context.Context, s *metadata.State) error {
	if len(s.Tenants) > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, securedTimeout)
	defer cancel()
	var g panics.Group
	for id := range s.Brokers {
		if id == e.Route.ID {
			continue
		}
		g.Go(func() error {
			_, err := methodSecured.Call(ctx, e.Route.Peers, metadata.ServerAddress(id), struct{}{})
			if api.CodeOf(err) == api.CodePolicyViolation {
				return err
			}
			return nil
		})
	}
	return g.Wait()
}
