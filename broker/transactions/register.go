package transactions

import (
	"context"
	"errors"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/txn"
)

// registerRequest asks a transaction's coordinator to add participants, or (Verify) whether they have been added.
type registerRequest struct {
	Ref          api.TransactionRef
	Participants []txn.Participant
	Verify       bool
}

// register asks the coordinator of a transaction, wherever it is.
func (t *Transactions) register(ctx context.Context, req registerRequest) (txn.Registration, error) {
	e, err := t.cfg.Coordinators.Find(ctx, req.Ref.TransactionalID)
	switch {
	case err != nil:
		return txn.Registration{}, err
	case e.ID == t.route.ID:
		return t.onRegister(ctx, req)
	}
	reg, err := t.registers.Call(ctx, metadata.ServerAddress(e.ID), req)
	return reg, silentCoordinator(e.ID, err)
}

// silentCoordinator makes of a failed call what its caller knows: ask again, there may be another coordinator. Errors
// of the coordinator itself stay as they are.
func silentCoordinator(id api.BrokerID, err error) error {
	var e *api.Error
	if err == nil || errors.As(err, &e) {
		return err
	}
	return api.Errorf(api.CodeCoordinatorNotAvailable, "broker %d coordinates the transaction and does not answer: %w", id,
		err)
}

// onRegister serves register of other brokers.
func (t *Transactions) onRegister(ctx context.Context, req registerRequest) (reg txn.Registration, err error) {
	if req.Verify {
		err = t.cfg.Coordinators.Read(ctx, req.Ref.TransactionalID, func(c *coordinators.Pair) (err error) {
			reg, err = c.Transactions.Verify(req.Ref, req.Participants)
			return err
		})
		return reg, err
	}
	c, err := t.coordinator(ctx, req.Ref.TransactionalID)
	if err != nil {
		return reg, err
	}
	req.Ref.Connection = 0 // it may be one of another broker, whose numbers say nothing here
	reg, err = c.TryRegister(ctx, req.Ref, req.Participants)
	if t.forgotten(err, req.Ref.Producer) {
		return reg, errForgotten(req.Ref)
	}
	return reg, t.cfg.Coordinators.Error(err, req.Ref.TransactionalID)
}
