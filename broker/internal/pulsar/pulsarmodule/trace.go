package pulsarmodule

import (
	"context"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/dispatch"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// TraceMessage asks the leader of the message's partition about all subscriptions at once.
func (m *Module) TraceMessage(ctx context.Context, q module.MessageQuery) error {
	req := dispatch.TraceRequest{Offset: q.Offset}
	if q.Record != nil {
		req.DueMs, _ = q.Record.DueAt()
	}
	for _, r := range q.Readers {
		sub := dispatch.TracedSubscription{Name: r.Name, Durable: r.Kind == readers.PulsarSubscription}
		if sub.Durable {
			sub.Name = strings.TrimPrefix(r.Name, tenancy.Of(q.Topic.Name).Prefix())
		}
		req.Subscriptions = append(req.Subscriptions, sub)
	}
	list, err := m.service.Trace(ctx, q.TopicPartition(), req)
	for i, p := range list[:min(len(list), len(q.Readers))] {
		r := q.Readers[i]
		p.Kind, p.Name = r.Kind, r.Name
		r.Progress = p
	}
	return err
}
