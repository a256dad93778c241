package mqmodule

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Reconcile only reports. Each broker loads the registry again when its metadata shows the recovery, the leases of lost
// brokers expire, and the registry's leader removes the queues whose topics the metadata lacks.
func (m *Module) Reconcile(context.Context, *metadata.Recovery) ([]string, error) {
	if m.host.Route.Recovering(api.TopicPartition{Topic: mq.RegistryTopic}) == nil {
		return nil, nil
	}
	return []string{"the latest changes to exchanges, queues, bindings and policies of AMQP and JMS may be missing: " +
		"declare them again, or import their definitions"}, nil
}
