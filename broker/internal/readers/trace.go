package readers

import (
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Presence says what a partition has at an offset. The values appear in the gRPC API and the CLI, and never change.
type Presence string

// The presences.
const (
	Stored            Presence = "stored"
	InOpenTransaction Presence = "open-transaction"
	BehindTransaction Presence = "behind-transaction"
	Aborted           Presence = "aborted"
	Marker            Presence = "marker"
	Compacted         Presence = "compacted"
	Deleted           Presence = "deleted"
	Unwritten         Presence = "unwritten"
)

// HasRecord reports whether the log has an application's record at the offset.
func (p Presence) HasRecord() bool {
	return p == Stored || p == InOpenTransaction || p == BehindTransaction || p == Aborted
}

// State is how far one reader is with one message. The values appear in the gRPC API and the CLI, and never change.
type State string

// The states.
const (
	Waiting      State = "waiting"
	Scheduled    State = "scheduled"
	InFlight     State = "in-flight"
	Done         State = "done"
	Filtered     State = "filtered"
	DeadLettered State = "dead-lettered"
	Expired      State = "expired"
	BeforeStart  State = "before-start"
	Skipped      State = "skipped" // the reader will never get the message, for the stated reason
	Undetermined State = "unknown"
)

// Trace says where one message is.
type Trace struct {
	Presence Presence
	Offsets  record.Offsets
	// Transaction is the open transaction that the message is in or behind, or nil.
	Transaction *OpenTransaction
	// Readers is sorted by kind and name. It is empty if the offset has never had a message.
	Readers []Progress
	// Omitted and Unavailable are as in List.
	Omitted     int64
	Unavailable []Unavailable
}

// Summary describes the presence in a sentence.
func (t *Trace) Summary() string {
	switch t.Presence {
	case InOpenTransaction:
		return fmt.Sprintf("The record is part of %s, which is still open. The last stable offset is %d.",
			t.Transaction.Title(), t.Offsets.Stable)
	case BehindTransaction:
		return fmt.Sprintf("The record is behind %s, which is still open. The last stable offset is %d.",
			t.Transaction.Title(), t.Offsets.Stable)
	case Aborted:
		return "The record is part of an aborted transaction. Only read_uncommitted consumers get it."
	case Marker:
		return "The offset has a transaction marker, which no reader delivers."
	case Compacted:
		return "The offset has no record. Compaction or retention has removed it, or a recovery has left a gap."
	case Deleted:
		return fmt.Sprintf("The record was deleted, by retention or on request. The partition begins at offset %d.",
			t.Offsets.LogStart)
	case Unwritten:
		return fmt.Sprintf("The offset has not been written yet. The partition's next offset is %d.",
			t.Offsets.HighWatermark)
	}
	return "The record is stored."
}

// Progress is the state of a message for one reader.
type Progress struct {
	// Kind and Name are as in Reader.
	Kind  Kind
	Name  string
	State State
	Stops Stops
	// Reason explains the state in whole sentences. It has nothing of the record's content, and no names until
	// TraceOf adds the advice on Stops.
	Reason string
	// UntilMs is when a scheduled message is due, or when its lock expires, in Unix ms. Otherwise it is 0.
	UntilMs int64
	// Deliveries includes one that is in flight. It is 0 if there was none, or if the reader does not count them.
	Deliveries int
	Holder     Holder
	// DeadLetter is nil unless the search has found one.
	DeadLetter *DeadLetter
}

// Holder is the client that has a message. Each field is empty or 0 if it is unknown.
type Holder struct {
	// Consumer is a consumer tag, a consumer name or a client ID.
	Consumer string
	// User and Address belong to the connection. The address is a host, with its port if that is known.
	User, Address string
	// SinceMs is the time of the delivery, in Unix ms.
	SinceMs int64
}

// DeadLetter is the record that a message has become in a dead-letter topic.
type DeadLetter struct {
	api.TopicPartition
	Offset record.Offset
	Cause  string
}

// OpenTransaction is a transaction that has records in a partition, and no marker yet.
type OpenTransaction struct {
	Partition int32
	// ID is empty if no coordinator knows the producer, or if the caller may not describe the ID.
	ID         string
	ProducerID int64
	// First is the offset of its first record. For the oldest transaction, that is the last stable offset.
	First record.Offset
	// SinceMs is when that record was appended, in Unix ms.
	SinceMs int64
}

// Title names the transaction in a sentence. It accepts nil, for a transaction that could not be identified.
func (t *OpenTransaction) Title() string {
	switch {
	case t == nil:
		return "a transaction"
	case t.ID == "":
		return fmt.Sprintf("the transaction of producer %d", t.ProducerID)
	}
	return fmt.Sprintf("the transaction %q", t.ID)
}

// Sentence says which readers are unavailable, and why.
func (u Unavailable) Sentence() string {
	var titles []string
	for _, kind := range u.Kinds {
		titles = append(titles, kind.Title())
	}
	return "Unavailable (" + strings.Join(titles, ", ") + "): " + u.Err.Error()
}
