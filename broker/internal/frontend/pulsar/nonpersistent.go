package pulsar

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

var (
	errNonPersistent = refuse(wire.NotAllowed, "a non-persistent topic keeps neither messages nor subscriptions")
	// errNonPersistentTransaction refuses sends and acknowledgements, of which Pulsar supports neither.
	errNonPersistentTransaction = refuse(wire.NotAllowed, "a non-persistent topic cannot take part in transactions")
)

// subscribeTo attaches a consumer. On a non-persistent topic, each subscription begins at the end of the log, and lasts
// only while it has consumers.
func subscribeTo(ctx context.Context, t target, req *pulsar.SubscribeRequest) (pulsar.Consumer, error) {
	if !t.name.NonPersistent {
		return pulsar.Subscribe(ctx, t.broker, *req)
	}
	req.Durable, req.Start = false, pulsar.Position{Entry: pulsar.Latest}
	c, err := pulsar.Subscribe(ctx, t.broker, *req)
	if err != nil {
		return nil, err
	}
	return atMostOnce{c}, nil
}

// atMostOnce is a consumer of a non-persistent topic. A delivery acknowledges its messages.
type atMostOnce struct{ pulsar.Consumer }

func (c atMostOnce) Next(ctx context.Context) (pulsar.Delivery, error) {
	d, err := c.Consumer.Next(ctx)
	acks := make([]pulsar.Ack, len(d.Entries))
	for i := range d.Entries {
		acks[i].Entry = d.Entries[i].ID
	}
	if len(acks) > 0 {
		c.Consumer.Ack(acks, false, nil)
	}
	return d, err
}

func (atMostOnce) Ack(_ []pulsar.Ack, _ bool, done func(error)) {
	if done != nil {
		done(nil)
	}
}

// Redeliver returns only what the client has not been sent. The new epoch must apply, or it discards all messages.
func (c atMostOnce) Redeliver(_ []record.Offset, epoch uint64) { c.Consumer.Redeliver(nil, epoch) }

func (atMostOnce) Seek(context.Context, pulsar.Position) error { return errNonPersistent }

func (atMostOnce) LastID(context.Context) (pulsar.LastID, error) {
	return pulsar.LastID{}, errNonPersistent
}
