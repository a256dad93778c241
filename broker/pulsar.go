package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/dispatch"
)

// pulsarAPI has the operations on Pulsar's subscriptions for its front ends.
type pulsarAPI interface{ pulsar.Operations }

func (b *Broker) openPulsar(context.Context) error {
	b.pulsarAPI = dispatch.New(b.route, b.plan().Limit)
	return nil
}
