package catalog

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Source returns a catalog that contains all writes committed before the call. It bypasses ACLs, so call it directly
// only for background work.
type Source func(context.Context) (Catalog, error)

// Read returns the objects of an owner if the caller may read the owner's settings. caller is the broker as that
// client reaches it, and owner has the name that the client uses.
func (current Source) Read(ctx context.Context, caller api.Configs, owner Owner) (Objects, error) {
	c, err := current(ctx) // first, because a permission may be revoked while this waits
	if err != nil {
		return nil, err
	}
	switch owner.Scope {
	case TopicScope:
		_, err = caller.TopicSettings(ctx, owner.Name)
	case GroupScope:
		_, err = caller.GroupSettings(ctx, owner.Name)
	default:
		_, err = caller.BrokerSettings(ctx, api.NoBroker)
	}
	if err != nil {
		return nil, err
	}
	if b, ok := caller.(interface{ Caller() *api.Caller }); ok {
		owner.Name = tenancy.OfCaller(b.Caller()).Qualify(owner.Name)
	}
	return c.Of(owner), nil
}
