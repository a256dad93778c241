package mqmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/mq/topology"
)

// operations has all operations of packages mq and mqadmin.
type operations struct {
	mq.Topology
	mq.Finder
	mq.Redriving
	mq.Watching
	mq.Publishing
	mq.Consuming
	mq.Committing
	mq.Metering
	mq.UserLimits
	mqadmin.Users
	mq.Previewing
}

var _ mqadmin.Checker = (*operations)(nil)

// Operations implements module.Module.
func (m *Module) Operations() any { return m.operations() }

func (m *Module) operations() *operations {
	consumers := consuming{m.dispatcher, m.streams, m.topology}
	return &operations{m.topology, m.topology, m.topology, m.topology, m.publisher, consumers, m.committer,
		m.topology, m.topology, users{m.host, m.topology}, m.publisher}
}

// CheckDefinition implements mqadmin.Checker.
func (*operations) CheckDefinition(_ context.Context, object any) (none struct{}, _ error) {
	switch o := object.(type) {
	case mq.VHost:
		return none, topology.CheckVHost(o)
	case mq.Policy:
		return none, topology.CheckPolicy(o)
	case mq.Parameter:
		return none, topology.CheckParameter(o)
	case mq.Exchange:
		return none, topology.CheckExchange(o)
	case mq.QueueDefinition:
		return none, topology.CheckQueue(o)
	case mq.Binding:
		return none, topology.CheckBinding(o)
	}
	return none, api.Errorf(api.CodeInternal, "a %T is no definition", object)
}
