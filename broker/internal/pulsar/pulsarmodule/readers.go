package pulsarmodule

import (
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/dispatch"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/queue"
	"github.com/flotilla-log/flotilla/proto/record"
)

// ReaderKinds are the durable subscriptions, and the non-durable ones that Pulsar calls readers.
func (*Module) ReaderKinds() []readers.Kind {
	return []readers.Kind{readers.PulsarSubscription, readers.PulsarReader}
}

// Readers lists a topic's subscriptions. Each partition has its own copy of one, whose type its consumers choose.
func (m *Module) Readers(ctx context.Context, q module.ReaderQuery) (readers.List, error) {
	type key struct {
		name    string
		durable bool
	}
	found := map[key]readers.Reader{}
	topics, polled := []*metadata.Topic{q.Topic}, !q.Brief && q.Name == ""
	err := m.eachSubscription(ctx, topics, polled, func(tp api.TopicPartition, sub pulsar.SubscriptionStats) {
		k := key{sub.Name, sub.Durable}
		r, known := found[k]
		if !known {
			r = newReader(tp.Topic, &sub)
		}
		if q.Selects(r.Name) {
			addPartition(&r, tp.Partition, &sub)
			found[k] = r
		}
	})
	list := readers.List{Readers: slices.Collect(maps.Values(found))}
	if !q.Brief {
		list.KeepLargest()
	}
	return list, err
}

func newReader(topic string, sub *pulsar.SubscriptionStats) readers.Reader {
	r := readers.New(readers.PulsarSubscription, tenancy.Of(topic).Prefix()+sub.Name)
	if !sub.Durable {
		r = readers.New(readers.PulsarReader, sub.Name)
	}
	r.Durable, r.Backlog, r.InFlight, r.Clients, r.Positions = sub.Durable, 0, 0, 0, map[int32]record.Offset{}
	return r
}

// addPartition counts the clients of the partition that has most, because one client consumes from all partitions.
func addPartition(r *readers.Reader, partition int32, sub *pulsar.SubscriptionStats) {
	r.Backlog += sub.Backlog
	r.InFlight += sub.Unacked
	r.Rates = r.Rates.Plus(sub.Rates)
	r.Clients = max(r.Clients, int64(len(sub.Consumers)))
	r.Positions[partition] = sub.FirstUnacknowledged
	if sub.Type == pulsar.KeyShared {
		r.OrderedAs = keySharedKind
	}
}

// AlterReader resets or deletes a durable subscription in the partitions that have it. A reset closes its consumers,
// which subscribe again. After an error, some partitions may have changed.
func (m *Module) AlterReader(ctx context.Context, c module.ReaderChange) error {
	switch {
	case !c.Reader.Durable:
		return c.Refuse("it belongs to its client, and ends with the connection")
	case c.Action == readers.Pause, c.Action == readers.Resume:
		return c.Refuse("Pulsar's brokers have no such state: call pause() or resume() on its consumers")
	case c.Action == readers.Delete && c.Reader.Clients > 0:
		return readers.RefuseConnected(c.Action, c.Reader)
	case c.DryRun:
		return nil
	}
	g, ctx := panics.WithContext(ctx)
	g.SetLimit(describesAtOnce)
	for partition := range c.Reader.Positions {
		req := pulsar.AlterRequest{Action: pulsar.Delete, Ledger: pulsar.LedgerOf(c.Topic.Incarnation),
			Ref: pulsar.Ref{Subscription: c.Reader.Name, TopicPartition: c.Topic.Partitions[partition].TP()}}
		if c.Action == readers.Reset {
			req.Action, req.To = pulsar.Reset, positionOf(c.To, c.Moves[partition].To)
		}
		g.Go(func() error {
			_, err := m.service.AlterPulsarSubscription(ctx, req)
			return err
		})
	}
	return g.Wait()
}

// positionOf passes a time on as it is, because an offset within a batch would stand for the next batch.
func positionOf(to api.Position, offset record.Offset) pulsar.Position {
	switch to.Kind {
	case api.PositionEarliest:
		return pulsar.Position{Entry: pulsar.Earliest}
	case api.PositionTimestamp:
		return pulsar.Position{ByTime: true, TimeMs: to.Timestamp}
	}
	return pulsar.Position{Entry: offset}
}

// EachCursor implements module.Cursors.
func (*Module) EachCursor(
	q *queue.Service, log record.Offsets, gaps record.Gaps, visit func(name string, backlog int64, first record.Offset),
) {
	dispatch.CursorsOf(q).EachBacklog(log.LogStart, log.Stable, gaps, visit)
}
