package coordination

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/txn"
)

// markersWait is how long the response to a commit or abort waits for its markers. Pulsar responds when all
// participants have the outcome. The outcome is final before that, so a partition without a leader does not fail it.
const markersWait = 2 * time.Second

type beginCall struct {
	user, id      string
	timeout, rest time.Duration
}

type endCall struct {
	ref    api.TransactionRef
	commit bool
}

// slotState describes a transactional ID. name is one of api.TransactionStates, or empty if the ID does not exist.
type slotState struct {
	producer api.ProducerID
	name     string
}

func (s slotState) is(state txn.State) bool { return s.name == state.String() }

// The calls to the coordinator of a transactional ID. They need feature.PulsarTransactions.
var (
	methodBegin = calls.Method[beginCall, api.ProducerID]{Number: peercall.PulsarTxnBegin, Response: producerFields,
		Request: func(f *calls.Fields, c *beginCall) {
			calls.String(f, &c.user)
			calls.String(f, &c.id)
			calls.Int(f, &c.timeout)
			calls.Int(f, &c.rest)
		}}
	methodLook = calls.Method[string, slotState]{Number: peercall.PulsarTxnLook, Request: calls.String[string],
		Response: func(f *calls.Fields, s *slotState) {
			producerFields(f, &s.producer)
			calls.String(f, &s.name)
		}}
	methodEnd = calls.Method[endCall, struct{}]{Number: peercall.PulsarTxnEnd, Response: calls.Nothing,
		Request: func(f *calls.Fields, c *endCall) {
			calls.String(f, &c.ref.TransactionalID)
			producerFields(f, &c.ref.Producer)
			calls.Bool(f, &c.commit)
		}}
)

func producerFields(f *calls.Fields, p *api.ProducerID) {
	calls.Int(f, &p.ID)
	calls.Int(f, &p.Epoch)
}

func (s *Transactions) handleCalls() {
	methodBegin.Handle(s.route.Peers, route.Coded(s.route, s.onBegin))
	methodLook.Handle(s.route.Peers, route.Coded(s.route, s.onLook))
	methodEnd.Handle(s.route.Peers, route.Coded(s.route, s.onEnd))
}

// ask makes one call to the coordinator of a transactional ID.
func ask[Req, Resp any](
	ctx context.Context, s *Transactions, m calls.Method[Req, Resp], id string, req Req,
) (resp Resp, _ error) {
	tp, err := s.coordinators.Partition(ctx, id)
	if err != nil {
		return resp, err
	}
	call := route.LeaderCall{Partition: tp, Idempotent: true, AttemptTimeout: s.route.CallTimeout + markersWait}
	return route.TryLeader(ctx, s.route, &call, func(ctx context.Context, to raft.ServerAddress) (Resp, error) {
		return m.Call(ctx, s.route.Peers, to, req)
	})
}

func (s *Transactions) onBegin(ctx context.Context, call beginCall) (api.ProducerID, error) {
	c, err := s.coordinators.Here(ctx, call.id)
	if err != nil {
		return api.ProducerID{}, err
	}
	if call.user != "" {
		ctx = pool.WithUser(ctx, api.Principal{Name: call.user})
	}
	return c.Transactions.Begin(ctx, api.InitTransactionsRequest{TransactionalID: call.id, Timeout: call.timeout},
		call.rest)
}

func (s *Transactions) onLook(ctx context.Context, id string) (state slotState, err error) {
	err = s.coordinators.Read(ctx, id, func(c *coordinators.Pair) error {
		d, err := c.Transactions.Describe(id)
		state = slotState{d.Producer, d.State}
		if err != nil && api.CodeOf(err) == api.CodeUnknownTransactionalID {
			return nil // this answer, too, needs the confirmation that follows
		}
		return err
	})
	return state, err
}

func (s *Transactions) onEnd(ctx context.Context, call endCall) (none struct{}, _ error) {
	id := call.ref.TransactionalID
	c, err := s.coordinators.Here(ctx, id)
	if err != nil {
		return none, err
	}
	_, err = c.Transactions.End(ctx,
		api.EndTransactionRequest{TransactionRef: call.ref, Commit: call.commit, NextEpoch: true, Prompt: true})
	// CodeConcurrentTransactions answers a repeated decision whose markers are still being written.
	if err != nil && api.CodeOf(err) != api.CodeConcurrentTransactions {
		return none, err
	}
	c.Transactions.AwaitMarkers(ctx, id, markersWait)
	return none, nil
}
