package pulsar

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/txnid"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Codes of the errors of transactions.
const (
	CodeNoTransaction = api.CodeUnknownTransactionalID  // the user has no such transaction, or not any more
	CodeEnded         = api.CodeInvalidTransactionState // the transaction is committed or aborted
	CodeConflict      = api.CodeLockLost                // a message is acknowledged already, or in a transaction
)

// CoordinatorTopic is the partitioned topic whose lookups give clients the transaction coordinators.
const CoordinatorTopic = "persistent://pulsar/system/transaction_coordinator_assign"

// CheckTransactionLevel refuses transactions while a broker of the cluster does not know them. level is
// server.Host.Level.
func CheckTransactionLevel(level func(feature.Level, api.Code) (feature.Level, error)) error {
	have, err := level(feature.PulsarTransactions, api.CodeCoordinatorNotAvailable)
	if err == nil && have < feature.PulsarTransactions {
		return api.Errorf(api.CodePolicyViolation,
			"Pulsar transactions need feature level %d and the cluster has %d: upgrade all brokers first",
			feature.PulsarTransactions, have)
	}
	return err
}

// Coordinators is how many transaction coordinators clients see. Every broker serves all of them. The number matters
// to clients that send one request at a time to each.
const Coordinators = 16

// TransactionID is what a client holds of a transaction. Coordinator is Pulsar's most significant half, and follows
// from the slot. Number is the other half, which clients require to be positive:
//
//	36 bits  the tag of the producer ID
//	15 bits  the producer's epoch
//	12 bits  the slot of the user's transactional ID
type TransactionID struct{ Coordinator, Number uint64 }

const (
	epochs    = 1 << 15
	producers = 1 << 36
)

// tagOf shortens a producer ID. IDs with the same high bits never share a tag. Restores and recoveries advance the IDs
// by multiples of large powers of two, so the high bits are hashed into the tag: such a step then leads back to an
// earlier tag only by a chance of about 1 in 2^36.
func tagOf(producerID int64) uint64 {
	const goldenRatio = 0x9e3779b97f4a7c15
	high := uint64(producerID) / producers
	return (uint64(producerID) + (high*goldenRatio)>>28) % producers
}

// TransactionIDOf returns the ID of the transaction that a producer runs in a slot.
func TransactionIDOf(slot int, p api.ProducerID) TransactionID {
	number := (tagOf(p.ID)*epochs+uint64(p.Epoch))*txnid.PulsarSlots + uint64(slot)
	return TransactionID{Coordinator: uint64(slot) % Coordinators, Number: number}
}

// Slot selects one of the user's transactional IDs.
func (id TransactionID) Slot() int { return int(id.Number % txnid.PulsarSlots) }

// Producer returns the transaction's identity if it belongs to the given producer ID.
func (id TransactionID) Producer(producerID int64) (_ api.ProducerID, belongs bool) {
	p := api.ProducerID{ID: producerID, Epoch: int16(id.Number / txnid.PulsarSlots % epochs)}
	return p, TransactionIDOf(id.Slot(), p) == id
}

func (id TransactionID) String() string { return fmt.Sprintf("(%d,%d)", id.Coordinator, id.Number) }

// TransactionalID returns the stored name of the user's transactional ID in a slot.
func (u User) TransactionalID(slot int) string {
	return tenancy.Of(string(u)).Qualify(txnid.Pulsar(string(u), slot))
}

// Transaction is an ID in the hands of a user. Another user's ID names no transaction.
type Transaction struct {
	User User
	ID   TransactionID
}

// BeginRequest begins a transaction that is aborted after Timeout, and whose ID has the given Coordinator.
type BeginRequest struct {
	User        User
	Coordinator uint64
	Timeout     time.Duration
}

// EndRequest commits or aborts a transaction.
type EndRequest struct {
	Transaction
	Commit bool
}

// Transactions is what any broker does for the clients of a transaction coordinator.
type Transactions interface {
	BeginPulsarTransaction(context.Context, BeginRequest) (TransactionID, error)
	// CheckPulsarTransaction succeeds if the transaction is open.
	CheckPulsarTransaction(context.Context, Transaction) (struct{}, error)
	// EndPulsarTransaction succeeds if the transaction has the requested outcome. It may be repeated.
	EndPulsarTransaction(context.Context, EndRequest) (struct{}, error)
}

// A transaction has no ACLs of its own. Each send and acknowledgement in it needs the usual permissions.
var (
	OpBeginPulsarTransaction = ops.Declare(Transactions.BeginPulsarTransaction, &ops.Op{Name: "BeginPulsarTransaction",
		Resource: api.ResourceTopic, Permission: api.OpWrite, Authorize: usesSomeTopic, Tenant: ops.NoNames})
	OpCheckPulsarTransaction = ops.Declare(Transactions.CheckPulsarTransaction, &ops.Op{Name: "CheckPulsarTransaction",
		Resource: api.ResourceTopic, Permission: api.OpWrite, Authorize: usesSomeTopic, Tenant: ops.NoNames})
	OpEndPulsarTransaction = ops.Declare(Transactions.EndPulsarTransaction, &ops.Op{Name: "EndPulsarTransaction",
		Resource: api.ResourceTopic, Permission: api.OpWrite, Authorize: usesSomeTopic, Tenant: ops.NoNames})
)

// usesSomeTopic keeps a user who could do nothing in a transaction from taking the coordinators' memory.
func usesSomeTopic(g ops.Guard) error {
	rules := g.Rules()
	if rules.AllowsSome(g.Who, api.OpWrite, api.ResourceTopic) || rules.AllowsSome(g.Who, api.OpRead, api.ResourceTopic) {
		return nil
	}
	g.Refused(*g.Who, api.OpWrite, api.ResourceTopic, "*")
	return api.Errorf(api.CodeTopicNotAuthorized, "%s may not read or write any topic", g.Who.Principal)
}

// Begin begins a transaction of b's caller.
func Begin(ctx context.Context, b api.Broker, coordinator uint64, timeout time.Duration) (TransactionID, error) {
	return ops.Invoke(ctx, b, OpBeginPulsarTransaction, Transactions.BeginPulsarTransaction,
		BeginRequest{userOf(b), coordinator, timeout})
}

// CheckOpen returns nil if b's caller has this transaction open.
func CheckOpen(ctx context.Context, b api.Broker, id TransactionID) error {
	_, err := ops.Invoke(ctx, b, OpCheckPulsarTransaction, Transactions.CheckPulsarTransaction,
		Transaction{userOf(b), id})
	return err
}

// End commits or aborts a transaction of b's caller. After a retriable error the outcome is unknown.
func End(ctx context.Context, b api.Broker, id TransactionID, commit bool) error {
	_, err := ops.Invoke(ctx, b, OpEndPulsarTransaction, Transactions.EndPulsarTransaction,
		EndRequest{Transaction{userOf(b), id}, commit})
	return err
}

// AppendFunc appends one transactional batch with txn's producer and the sequence, and waits for the outcome. The
// append must get ctx, and txn's ID as its DerivedTransactionalID. AppendFunc returns how many records the batch has,
// which is 0 if it has sent none.
type AppendFunc func(ctx context.Context, txn api.TransactionRef, sequence int32) (records int, err error)

// TransactionalLeader is a Leader whose partition takes part in transactions.
type TransactionalLeader interface {
	// AppendInTransaction calls write when no other batch of the transaction is on its way to the partition. ctx bounds
	// the wait for that, and write gets a context that ends with the period.
	AppendInTransaction(ctx context.Context, t Transaction, write AppendFunc) error
}

// TransactionalConsumer is a Consumer whose acknowledgements can be part of a transaction.
type TransactionalConsumer interface {
	// AckInTransaction accepts all acknowledgements or none. If it returns nil, it calls done once, as Ack does.
	AckInTransaction(ctx context.Context, t Transaction, acks []Ack, cumulative bool, done func(error)) error
}

var errNotTransactional = api.Errorf(api.CodeInvalidRequest, "this topic cannot take part in transactions")

// AppendIn is TransactionalLeader.AppendInTransaction for b's caller. write must append through b.
func AppendIn(ctx context.Context, b api.Broker, l Leader, id TransactionID, write AppendFunc) error {
	leader, ok := l.(TransactionalLeader)
	if !ok {
		return errNotTransactional
	}
	return leader.AppendInTransaction(ctx, Transaction{userOf(b), id}, write)
}

// AckIn is TransactionalConsumer.AckInTransaction for a consumer from Subscribe, with its caller's current ACLs.
func AckIn(ctx context.Context, c Consumer, id TransactionID, acks []Ack, cumulative bool, done func(error)) error {
	outer, ok := c.(*intercepted)
	if !ok {
		return errNotTransactional
	}
	inner, ok := outer.Consumer.(TransactionalConsumer)
	if !ok {
		return errNotTransactional
	}
	if err := outer.use(ctx, Traffic{}); err != nil {
		return err
	}
	return inner.AckInTransaction(ctx, Transaction{userOf(outer.broker), id}, acks, cumulative, done)
}
