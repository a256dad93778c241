package transactions

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/txn"
)

// acknowledgements is the service of a partition whose messages transactions can acknowledge: a *queue.Service.
type acknowledgements interface {
	Resolve(ctx context.Context, producer int64, number uint64, commit bool) error
	EachPrepared(visit func(producer int64, number uint64, since time.Time))
}

// Enlist adds a local partition to a transaction, wherever its coordinator is, and returns the transaction's number.
func (t *Transactions) Enlist(ctx context.Context, ref api.TransactionRef, h *replicas.Replica) (uint64, error) {
	reg, err := t.register(ctx, registerRequest{Ref: ref, Participants: []txn.Participant{participantOf(h)}})
	return reg.Number, err
}

// ResolveCursorsWith has each marker applied to the acknowledgements in a partition's queue.Companion too, before it is
// written. It must be called before the replicas open.
func (t *Transactions) ResolveCursorsWith(resolve func(context.Context, *replicas.Replica, txn.Marker) error) {
	t.resolveCursors = resolve
}

func (t *Transactions) resolveAcknowledgements(ctx context.Context, h *replicas.Replica, m txn.Marker) error {
	acks, ok := h.Service().(acknowledgements)
	if !ok {
		return api.Errorf(api.CodeLeaderNotAvailable, "%s is starting", h.Name())
	}
	if err := acks.Resolve(ctx, m.ProducerID, m.Number, m.Commit); err != nil || t.resolveCursors == nil {
		return err
	}
	return t.resolveCursors(ctx, h, m)
}
