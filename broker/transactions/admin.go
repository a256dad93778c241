package transactions

import (
	"context"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/txn"
)

// operation is what brokers ask the coordinators of transactions on another broker.
type operation string

const (
	opList     operation = "list" // all transactional IDs that this broker coordinates
	opDescribe operation = "describe"
	opAbort    operation = "abort"
	opRunning  operation = "running" // which of the transactions that partitions have open its coordinators know
)

type adminRequest struct {
	Op        operation
	ID        string
	Questions []txn.Question
}

type adminReply struct {
	Transactions []api.TransactionDescription
	Running      []bool
	Partitions   []int32 // the coordinator partitions that the answer is about
}

func (t *Transactions) onAdmin(ctx context.Context, req adminRequest) (adminReply, error) {
	if req.Op == opList || req.Op == opRunning {
		return t.askHere(ctx, req)
	}
	c, err := t.coordinator(ctx, req.ID)
	if err != nil {
		return adminReply{}, err
	}
	switch req.Op {
	case opDescribe:
		d, err := c.Describe(req.ID)
		d.Coordinator = t.route.ID
		return adminReply{Transactions: []api.TransactionDescription{d}}, err
	case opAbort:
		return adminReply{}, c.Abort(ctx, req.ID)
	}
	return adminReply{}, api.Errorf(api.CodeInvalidRequest, "broker %d does not know the operation %q on transactions",
		t.route.ID, req.Op)
}

// askHere asks all coordinators of this broker. Each of them makes sure afterwards that it still leads, since
// others go by what it does not know.
func (t *Transactions) askHere(ctx context.Context, req adminRequest) (adminReply, error) {
	out := adminReply{Running: make([]bool, len(req.Questions))}
	for h, c := range t.cfg.Coordinators.All() {
		r := h.Open()
		if r == nil {
			continue
		}
		term, err := r.Serving()
		if err != nil {
			continue
		}
		if req.Op == opList {
			list, err := c.Transactions.List()
			if err != nil {
				return adminReply{}, err
			}
			for i := range list {
				list[i].Coordinator = t.route.ID
			}
			out.Transactions = append(out.Transactions, list...)
		} else {
			running, err := c.Transactions.Running(req.Questions)
			if err != nil {
				return adminReply{}, err
			}
			for i := range running {
				out.Running[i] = out.Running[i] || running[i]
			}
		}
		if err := t.route.Confirm(ctx, r, term); err != nil {
			return adminReply{}, err
		}
		out.Partitions = append(out.Partitions, h.TP.Partition)
	}
	return out, nil
}

// askAll returns the answers of all coordinators, or an error if one is missing.
func (t *Transactions) askAll(ctx context.Context, req adminRequest) ([]adminReply, error) {
	ask := func(ctx context.Context, leader raft.ServerAddress) (adminReply, error) {
		return methodAdmin.Call(ctx, t.route.Peers, leader, req)
	}
	return coordinators.AskAll(ctx, t.cfg.Coordinators, ask, func(r adminReply) []int32 { return r.Partitions })
}

// ListTransactions implements api.TransactionAdmin.
func (t *Transactions) ListTransactions(ctx context.Context) ([]api.TransactionDescription, error) {
	replies, err := t.askAll(ctx, adminRequest{Op: opList})
	if err != nil {
		return nil, err
	}
	var out []api.TransactionDescription
	for _, r := range replies {
		out = append(out, r.Transactions...)
	}
	slices.SortFunc(out, func(x, y api.TransactionDescription) int {
		return strings.Compare(x.TransactionalID, y.TransactionalID)
	})
	return out, nil
}

// ListTransactionsHere implements api.TransactionAdmin.
func (t *Transactions) ListTransactionsHere(ctx context.Context) ([]api.TransactionDescription, error) {
	r, err := t.askHere(ctx, adminRequest{Op: opList})
	if err != nil {
		return nil, t.route.Error(err, nil)
	}
	if err := t.cfg.Coordinators.CheckAllServe(r.Partitions); err != nil {
		return nil, err
	}
	return r.Transactions, nil
}

// DescribeTransaction implements api.TransactionAdmin.
func (t *Transactions) DescribeTransaction(
	ctx context.Context, transactionalID string,
) (api.TransactionDescription, error) {
	r, err := t.askCoordinator(ctx, adminRequest{Op: opDescribe, ID: transactionalID})
	if err != nil || len(r.Transactions) != 1 {
		return api.TransactionDescription{}, err
	}
	return r.Transactions[0], nil
}

// AbortTransaction implements api.TransactionAdmin.
func (t *Transactions) AbortTransaction(ctx context.Context, transactionalID string) error {
	if isReserved(transactionalID) { // Pulsar's admin API may abort the transaction of a Pulsar client
		return refuseReserved(transactionalID)
	}
	_, err := t.askCoordinator(ctx, adminRequest{Op: opAbort, ID: transactionalID})
	return err
}

func (t *Transactions) askCoordinator(ctx context.Context, req adminRequest) (adminReply, error) {
	e, err := t.cfg.Coordinators.Find(ctx, req.ID)
	if err != nil {
		return adminReply{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, t.route.CallTimeout)
	defer cancel()
	r, err := methodAdmin.Call(ctx, t.route.Peers, metadata.ServerAddress(e.ID), req)
	return r, silentCoordinator(e.ID, err)
}
