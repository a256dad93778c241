package readersmodule

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/record"
)

// blockedReadBytes is how much is read to tell whether only markers and aborted records precede a transaction.
const blockedReadBytes = 64 << 10

type openRequest struct {
	tp       api.TopicPartition
	producer int64
}

// methodOpen needs feature.MessageTraces.
var methodOpen = calls.Method[openRequest, []readers.OpenTransaction]{Number: peercall.TraceTransactions,
	Request: func(f *calls.Fields, r *openRequest) {
		calls.TopicPartition(f, &r.tp)
		calls.Int(f, &r.producer)
	},
	Response: calls.ListOf(func(f *calls.Fields, t *readers.OpenTransaction) {
		calls.Int(f, &t.Partition)
		calls.Int(f, &t.ProducerID)
		calls.Int(f, &t.First)
		calls.Int(f, &t.SinceMs)
	})}

// openTransactions returns the oldest open transaction of a partition, and then that of a producer. They have no IDs.
func (m *Service) openTransactions(
	ctx context.Context, tp api.TopicPartition, producer int64,
) ([]readers.OpenTransaction, error) {
	ctx, cancel := context.WithTimeout(ctx, traceStepTimeout)
	defer cancel()
	return route.AskLeader(ctx, m.route, tp,
		func(ctx context.Context, leader raft.ServerAddress) ([]readers.OpenTransaction, error) {
			return methodOpen.Call(ctx, m.route.Peers, leader, openRequest{tp, producer})
		})
}

func (m *Service) onOpen(_ context.Context, req openRequest) (list []readers.OpenTransaction, _ error) {
	p, err := m.survey.ledPartition(req.tp)
	if err != nil {
		return nil, err
	}
	for i, t := range p.log.OpenTransactions() {
		if i == 0 || t.ProducerID == req.producer {
			list = append(list, readers.OpenTransaction{Partition: req.tp.Partition, ProducerID: t.ProducerID,
				First: t.First, SinceMs: t.Since.UnixMilli()})
		}
	}
	return list, nil
}

// nameTransactions fills in the IDs. If a coordinator does not answer, the transactions keep only their producer IDs.
func (m *Service) nameTransactions(ctx context.Context, open []readers.OpenTransaction) {
	if len(open) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, traceStepTimeout)
	defer cancel()
	all, _ := m.host.Transactions.ListTransactions(ctx)
	for _, d := range all {
		for i := range open {
			if open[i].ProducerID == d.Producer.ID {
				open[i].ID = d.TransactionalID
			}
		}
	}
}

// ListBlockers implements readers.Tracer.
func (m *Service) ListBlockers(ctx context.Context, req readers.BlockersRequest) (out readers.Blockers, _ error) {
	if len(req.Positions) > readers.AskedMax {
		return out, errTooMany(len(req.Positions))
	}
	t, err := m.findTraced(ctx, req.Topic)
	if err != nil {
		return out, err
	}
	partitions := slices.Sorted(maps.Keys(req.Positions))
	for _, p := range partitions {
		if p < 0 || int(p) >= len(t.Partitions) {
			return out, errNoPartition(t, p)
		}
	}
	found := make([][]readers.OpenTransaction, len(partitions))
	var g panics.Group
	g.SetLimit(callsAtOnce)
	for i, p := range partitions {
		g.Go(func() (err error) {
			found[i], err = m.blockerAt(ctx, t.Partitions[p].TP(), req.Positions[p])
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return out, err
	}
	out.Transactions = slices.Concat(found...)
	m.nameTransactions(ctx, out.Transactions)
	return out, nil
}

// blockerAt returns the transaction that keeps a consumer at its position, or none. A consumer whose position is beyond
// the last stable offset reads uncommitted records, and so waits for no transaction.
func (m *Service) blockerAt(
	ctx context.Context, tp api.TopicPartition, position record.Offset,
) ([]readers.OpenTransaction, error) {
	const noProducer = -1
	open, err := m.openTransactions(ctx, tp, noProducer)
	switch {
	case err != nil || len(open) == 0 || position < 0 || position > open[0].First:
		return nil, err
	case position == open[0].First:
		return open, nil
	}
	read, err := m.host.Records.FetchAnywhere(ctx, api.FetchAnywhereRequest{TopicPartition: tp, Offset: position,
		MaxBytes: blockedReadBytes, Isolation: record.ReadCommitted})
	if err != nil && api.CodeOf(err) == api.CodeOffsetOutOfRange {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	visible, err := record.Visible(read.Batches, read.Aborted)
	if err != nil || len(visible) > 0 || read.Next < open[0].First {
		return nil, err
	}
	return open, nil
}
