package txn

import "github.com/flotilla-log/flotilla/broker/api"

// Event is something that happens to a transactional ID (Forget: to all). Everything that a step depends on is in the
// event, its time, its Limits and the state; so every replica comes to the same state.
type Event interface {
	kind() eventKind
	// transactionalID is empty for Forget.
	transactionalID() string
}

type eventKind uint8

// The kinds, as stored: never renumber.
const (
	kindInit eventKind = iota + 1
	kindRegister
	kindEnd
	kindAbort
	kindDone
	kindForget
	kindForgetID // since feature.TransactionShares
)

// Init is a call of InitProducerId. It fences whoever had the ID, and aborts what that producer left open; then it has
// to come again.
type Init struct {
	ID        string
	TimeoutMs int32
	// ProducerID and Epoch are those that the client has, if it asks for its next epoch (KIP-360); else -1.
	ProducerID int64
	Epoch      int16
	Spare      int64
}

// Register adds partitions to the transaction, and begins one if there is none.
type Register struct {
	ID         string
	ProducerID int64
	Epoch      int16
	Partitions []Participant
}

// End decides a transaction as its client wishes.
type End struct {
	ID         string
	ProducerID int64
	Epoch      int16
	Commit     bool
	// Raise gives the client a new epoch for its next transaction (KIP-890, EndTxn from version 5 on).
	Raise bool
	Spare int64

	connection  uint64 // by which the request came: see connections.go. It is not stored
	clientWaits bool   // see calloption.ClientWaits; not stored
}

// Abort ends a transaction that its client does not end: it has timed out, or an operator wishes so.
type Abort struct {
	ID     string
	Number uint64 // of the transaction: a late event changes nothing
	Spare  int64
}

// Done says that all markers of a transaction are written.
type Done struct {
	ID     string
	Number uint64
}

// Forget removes the IDs without a transaction that were not used since a time, in Unix ms.
type Forget struct{ Before int64 }

// ForgetID is Forget for one ID.
type ForgetID struct {
	ID     string
	Before int64
}

func (*Init) kind() eventKind     { return kindInit }
func (*Register) kind() eventKind { return kindRegister }
func (*End) kind() eventKind      { return kindEnd }
func (*Abort) kind() eventKind    { return kindAbort }
func (*Done) kind() eventKind     { return kindDone }
func (*Forget) kind() eventKind   { return kindForget }
func (*ForgetID) kind() eventKind { return kindForgetID }

func (e *Init) transactionalID() string     { return e.ID }
func (e *Register) transactionalID() string { return e.ID }
func (e *End) transactionalID() string      { return e.ID }
func (e *Abort) transactionalID() string    { return e.ID }
func (e *Done) transactionalID() string     { return e.ID }
func (*Forget) transactionalID() string     { return "" }
func (e *ForgetID) transactionalID() string { return e.ID }

// Limits bound what a command may let the state grow to. They come with the command, so that brokers with other
// settings agree on its outcome. Zero means none.
type Limits struct {
	StateBytesMax int64
}

// Result is the outcome of an event for whoever proposed it.
type Result struct {
	// Err is why nothing happened.
	Err *api.Error
	// NeedsSpare says that nothing happened, because a new producer ID is needed: propose the event again with one in
	// Spare. (Most need none, and the cluster has only so many.)
	NeedsSpare bool
	// TooLate says that an Abort did nothing, because its transaction was decided before.
	TooLate bool
	// ProducerID and Epoch are what the client goes on with.
	ProducerID int64
	Epoch      int16
	// Number is that of the transaction.
	Number uint64
}

// Action is something that happened in a step, which the coordinator follows.
type Action uint8

// The actions.
const (
	// Began: a transaction is Ongoing, so its timeout starts.
	Began Action = iota + 1
	// Decided: its markers have to be written.
	Decided
	// Completed: they are; whoever waits may go on.
	Completed
)
