package mq

import (
	"context"
	"errors"
)

// The limits of one transaction.
const (
	MaxTransactionBytes    = 64 << 20 // of published messages
	MaxTransactionMessages = 50_000   // published; as many can be acknowledged
	MaxTransactionQueues   = 2500     // durable queues that get messages; more may not commit within a minute
	MaxTransactionCopies   = 500_000  // messages, counted once for each queue that gets them
)

// ErrOutcomeUnknown reports a transaction that may be committed, now or later. It is still applied whole or not at all.
var ErrOutcomeUnknown = errors.New("the outcome of the transaction is unknown")

// Committing commits transactions.
type Committing interface {
	// CommitMessages applies all publishes and acknowledgements, or none. It waits for leader changes, and must not be
	// retried. Any error but ErrOutcomeUnknown is a rollback, after which the caller still holds its deliveries.
	// Volatile queues get their part after the decision.
	CommitMessages(context.Context, Commit) (struct{}, error)
}

// Commit is the content of a transaction.
type Commit struct {
	Transaction *Transaction // may be nil
	Acks        []Acks
}

// Acks are deliveries to acknowledge, with the Consumer or the Got.Settler that they came from.
type Acks struct {
	Settler Settler
	Tokens  []Token
}

// Transaction buffers the messages that Publish has checked and routed. The zero value is empty, and dropping it is a
// rollback. It is not safe for concurrent use.
type Transaction struct {
	routed        []Routed
	bytes, copies int
}

// Routed is a message with the queues that get it.
type Routed struct {
	Message *Message
	To      []Destination
	// Published is the message with the header BCC, for the checks at the commit.
	Published *Message
}

// Add buffers a message. Only the implementation of Publishing calls it.
func (t *Transaction) Add(r Routed) error {
	bytes, copies := t.bytes+r.Message.Size(), t.copies+len(r.To)
	if len(t.routed) >= MaxTransactionMessages || bytes > MaxTransactionBytes || copies > MaxTransactionCopies {
		return Refuse(PreconditionFailed, "a transaction can publish at most %d messages, %d bytes and %d copies",
			MaxTransactionMessages, MaxTransactionBytes, MaxTransactionCopies)
	}
	t.routed, t.bytes, t.copies = append(t.routed, r), bytes, copies
	return nil
}

// Messages returns the buffered messages in order. A nil Transaction has none.
func (t *Transaction) Messages() []Routed {
	if t == nil {
		return nil
	}
	return t.routed
}
