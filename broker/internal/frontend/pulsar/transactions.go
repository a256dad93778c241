package pulsar

import (
	"context"
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

// Clients find the transaction coordinators as the partitions of pulsar.CoordinatorTopic. Every broker answers for all
// of them, and forwards each request to the leader of the transaction's coordinator partition.

// transaction is what a send or an acknowledgement says about its transaction. The zero value stands for none.
type transaction struct {
	id    pulsar.TransactionID
	named bool
}

// transactionOf takes a missing half for 0, so that no command with a part of an ID acts outside a transaction.
func transactionOf(most, least *uint64) (t transaction) {
	if most != nil {
		t.id.Coordinator, t.named = *most, true
	}
	if least != nil {
		t.id.Number, t.named = *least, true
	}
	return t
}

// coordinators returns the number of partitions of pulsar.CoordinatorTopic, or 0 for one of its partitions.
func (c *conn) coordinators(r *wire.Partitions) (any, error) {
	response := &wire.PartitionsResponse{RequestID: r.RequestID}
	if r.Topic == pulsar.CoordinatorTopic {
		response.Partitions = pulsar.Coordinators
	}
	return response, pulsar.CheckTransactionLevel(c.server.host.Level)
}

func (c *conn) lookupCoordinator(ctx context.Context, r *wire.Lookup) (any, error) {
	host := &c.server.host
	addr, err := host.AddrOf(ctx, host.ID, c.server.Name)
	return &wire.LookupResponse{RequestID: r.RequestID, Outcome: wire.LookupConnect, Authoritative: true,
		URL: "pulsar://" + addr, TLSURL: "pulsar+ssl://" + addr}, err
}

// coordinatorError returns the fields of a response. Java's client repeats a request only after CoordinatorNotFound.
func coordinatorError(err error) (*wire.Code, string) {
	if err == nil {
		return nil, ""
	}
	if transient(err) {
		return new(wire.CoordinatorNotFound), textOf(err)
	}
	return new(codeOf(err)), textOf(err)
}

func txnResponse(request uint64, id pulsar.TransactionID, err error) wire.TxnResponse {
	response := wire.TxnResponse{RequestID: request, Most: id.Coordinator, Least: id.Number}
	response.Code, response.Message = coordinatorError(err)
	return response
}

func (c *conn) connectCoordinator(_ context.Context, r *wire.CoordinatorConnect) (any, error) {
	err := pulsar.CheckTransactionLevel(c.server.host.Level)
	if r.Coordinator >= pulsar.Coordinators {
		err = refuse(wire.CoordinatorNotFound, "there are %d transaction coordinators", pulsar.Coordinators)
	}
	response := &wire.CoordinatorConnected{RequestID: r.RequestID}
	response.Code, response.Message = coordinatorError(err)
	return response, nil
}

func (c *conn) newTransaction(ctx context.Context, r *wire.NewTxn) (any, error) {
	timeout := time.Duration(min(r.TimeoutMs, math.MaxInt32)) * time.Millisecond
	id, err := pulsar.Begin(ctx, c.server.Access(c.caller), r.Coordinator, timeout)
	id.Coordinator = r.Coordinator // also after an error
	if err != nil && api.CodeOf(err) == api.CodeInvalidTransactionTimeout {
		err = refuse(wire.NotAllowed, "the timeout of %v is not between 1ms and --transaction-max-timeout", timeout)
	}
	return new(wire.NewTxnResponse(txnResponse(r.RequestID, id, err))), nil
}

// checkTransaction only reports whether the transaction is open. A partition joins it with its first send or
// acknowledgement, for which the user's permissions are checked.
func (c *conn) checkTransaction(ctx context.Context, r *wire.AddPartitionToTxn) wire.TxnResponse {
	id := pulsar.TransactionID{Coordinator: r.Most, Number: r.Least}
	return txnResponse(r.RequestID, id, pulsar.CheckOpen(ctx, c.server.Access(c.caller), id))
}

func (c *conn) addPartition(ctx context.Context, r *wire.AddPartitionToTxn) (any, error) {
	return new(wire.AddPartitionToTxnResponse(c.checkTransaction(ctx, r))), nil
}

func (c *conn) addSubscription(ctx context.Context, r *wire.AddSubscriptionToTxn) (any, error) {
	return new(wire.AddSubscriptionToTxnResponse(c.checkTransaction(ctx, (*wire.AddPartitionToTxn)(r)))), nil
}

func (c *conn) endTransaction(ctx context.Context, r *wire.EndTxn) (any, error) {
	id := pulsar.TransactionID{Coordinator: r.Most, Number: r.Least}
	err := refuse(wire.NotAllowed, "the action must be a commit or an abort")
	if r.Action != nil && (*r.Action == wire.Commit || *r.Action == wire.Abort) {
		err = pulsar.End(ctx, c.server.Access(c.caller), id, *r.Action == wire.Commit)
	}
	return new(wire.EndTxnResponse(txnResponse(r.RequestID, id, err))), nil
}

// ackInTransaction serves a consumer's acknowledgements in their order. It does so off the connection's reader, because
// the first one of a transaction waits for the coordinator. k is nil if the consumer is not connected.
func (c *conn) ackInTransaction(f *frame, r *wire.Ack, k *consumer, acks []pulsar.Ack) error {
	if r.RequestID == nil { // the client could not learn of a conflict, and would commit
		c.release(f)
		return refuse(wire.NotAllowed, "an acknowledgement in a transaction needs a request ID")
	}
	if k == nil {
		return request(c, f, *r.RequestID, func(context.Context, *wire.Ack) (any, error) { return nil, errNoConsumer })
	}
	if k.target.name.NonPersistent {
		return request(c, f, *r.RequestID, func(context.Context, *wire.Ack) (any, error) {
			return nil, errNonPersistentTransaction
		})
	}
	previous, accepted := k.lastAck, make(chan struct{})
	k.lastAck = accepted
	return request(c, f, *r.RequestID, func(ctx context.Context, r *wire.Ack) (any, error) {
		stored := make(chan error, 1)
		accept := func() error {
			defer close(accepted)
			if previous != nil {
				<-previous // it began earlier, and has the same timeout
			}
			return pulsar.AckIn(ctx, k.Consumer, transactionOf(r.TxnMost, r.TxnLeast).id, acks, r.Cumulative,
				func(err error) { stored <- err })
		}
		if err := accept(); err != nil {
			return nil, err
		}
		select {
		case err := <-stored:
			return &wire.AckResponse{ConsumerID: r.ConsumerID, RequestID: *r.RequestID}, err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
}
