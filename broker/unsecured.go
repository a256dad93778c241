package broker

import (
	"errors"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

var errUnsecuredTenants = errors.New("the cluster has tenants, and this broker would expose their data because it " +
	"does not require authentication: start it with --tls-dir and --tls-mode require")

// checkTenantsSecured is a reason to stop only once the metadata is current: older states may have deleted tenants.
func (b *Broker) checkTenantsSecured() error {
	if len(b.node.Latest().Tenants) == 0 || b.guarded() || b.cfg.Seams.UnsecuredTenants {
		return nil
	}
	return errUnsecuredTenants
}

// watchForTenants stops a broker without authentication when the cluster gets a tenant.
func (b *Broker) watchForTenants() {
	for !b.guarded() {
		changed := b.node.Changed()
		if err := b.checkTenantsSecured(); err != nil {
			b.fail(err)
			return
		}
		select {
		case <-changed:
		case <-b.ctx.Done():
			return
		}
	}
}

// unsecured replaces the authorizer. If there are tenants, it refuses all calls until the broker has stopped.
type unsecured struct{ b *Broker }

func (u unsecured) Before(c *ops.Call) error {
	// Front ends wait for current metadata with these two operations, which return no data.
	if err := u.b.checkTenantsSecured(); err != nil && c.Op != ops.AwaitCurrent && c.Op != ops.MetadataChanged {
		return api.Errorf(api.CodeShuttingDown, "%v", err)
	}
	return nil
}

func (unsecured) After(*ops.Call) {}
