package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/dispatch"
)

// pulsarAPI has the operations on Pulsar's subscriptions for its front ends.
type pulsarAPI interface{ pulsar.Operations }

func (b *Broker) openPulsar(context.Context) error {
	s := dispatch.New(b.route, b.plan().Limit, b.cfg.Seams.PulsarDelayedMax)
	b.metrics.LookAtPulsar(s.TrackedBytes, s.PageWrites)
	b.pulsarAPI = s
	return nil
}
