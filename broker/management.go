package broker

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/topology"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/membership"
)

// FindQueue implements mq.Finder.
func (b *withMessaging) FindQueue(ctx context.Context, name mq.Name) (*mq.Queue, error) {
	return b.messaging.topology.FindQueue(ctx, name)
}

// CheckDefinition implements mqadmin.Checker.
func (*withMessaging) CheckDefinition(_ context.Context, object any) (none struct{}, _ error) {
	switch o := object.(type) {
	case mq.VHost:
		return none, topology.CheckVHost(o)
	case mq.Policy:
		return none, topology.CheckPolicy(o)
	case mq.Exchange:
		return none, topology.CheckExchange(o)
	case mq.QueueDefinition:
		return none, topology.CheckQueue(o)
	case mq.Binding:
		return none, topology.CheckBinding(o)
	}
	return none, api.Errorf(api.CodeInternal, "a %T is no definition", object)
}

// IsSuperUser implements mqadmin.Checker.
func (b *withMessaging) IsSuperUser(_ context.Context, name string) (bool, error) {
	if t := b.node.Latest().Tenant(tenancy.Of(name)); t != nil {
		return slices.Contains(t.Admins, tenancy.Local(name)), nil
	}
	return slices.Contains(b.cfg.SuperUsers, api.Principal{Type: api.UserPrincipal, Name: name}), nil
}

func (b *Broker) fullDisks() (ids []api.BrokerID) {
	for _, m := range b.members.Load().Members() {
		if m.Full && m.State == membership.Alive {
			ids = append(ids, api.BrokerID(m.ID))
		}
	}
	return ids
}
