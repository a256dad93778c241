package partition

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Sentinels. Those that say "definite" promise that nothing was or will be stored by the call.
var (
	// ErrNotLeader: this replica does not lead the partition, or does not serve yet. Definite. errors.As finds a
	// *NotLeaderError with the leader, if known; otherwise ask again shortly.
	ErrNotLeader = errors.New("not the leader")
	// ErrOutcomeUnknown: the batch or command may have been stored, or may yet be. Repeat an idempotent batch with the
	// same sequence; anything else may appear twice if it is repeated.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrOutOfOrderSequence: a batch before this one is missing. Definite. Send the missing ones first.
	ErrOutOfOrderSequence = errors.New("out of order sequence number")
	// ErrDuplicateSequence: stored long ago; its offset is no longer remembered.
	ErrDuplicateSequence = errors.New("duplicate sequence number")
	// ErrProducerFenced: a newer epoch of the producer has written. Definite.
	ErrProducerFenced = errors.New("producer is fenced by a newer epoch")
	// ErrNotRegistered: the batch would begin a transaction, and there is no valid Ticket for that. Definite. Take
	// another one and ask the coordinator again.
	ErrNotRegistered = errors.New("the transaction is not registered for this partition")
	// ErrTooManyTransactions: as many producers as possible have an open transaction. Definite; try again later.
	ErrTooManyTransactions = errors.New("too many open transactions")
	// ErrTooManyProducers: memory is short, and the batch's user has as many producers here as ProducerAccount allows.
	// Definite; try again later.
	ErrTooManyProducers = errors.New("too many idempotent producers: reuse producers, or try again later")
	// ErrMarkerFenced: a later transaction is open, or a later coordinator has registered it. Definite. The marker's
	// own transaction is over here.
	ErrMarkerFenced = errors.New("the marker is of an earlier transaction or coordinator")
	// ErrExpectedOffset: the partition's next offset is not the expected one. Definite. errors.As finds an
	// *ExpectedOffsetError.
	ErrExpectedOffset = errors.New("expected offset does not match")
	// ErrOffsetOutOfRange: before the log start or after the high watermark. errors.As finds a *RangeError.
	ErrOffsetOutOfRange = errors.New("offset out of range")
	// ErrRemoteUnavailable: the records exist, but are not on this replica's disk and cannot be read from the object
	// store now. Try again.
	ErrRemoteUnavailable = errors.New("the records are not on the local disk and cannot be read now")
	// ErrTooLarge: the batch is larger than max.message.bytes. Definite.
	ErrTooLarge = errors.New("batch too large")
	// ErrQueueFull: the log has reached Settings.UnsettledBytes. Definite; try again later.
	ErrQueueFull = errors.New("the queue is full: it accepts messages again once the oldest are acknowledged")
	// ErrTableBehind: the log has reached Settings.TableBacklogBytes. Definite; try again later.
	ErrTableBehind = errors.New("the topic's Iceberg table is too far behind: writes resume once it commits")
	// ErrStorageFull: the disk is full, or nearly so. Definite; try again later.
	ErrStorageFull = errors.New("the disk is full: reads continue, and writes resume once there is space")
	// ErrThrottled: too many callers wait for the budget of bytes in flight. Definite; try again later.
	ErrThrottled = errors.New("too many appends are waiting for the disk: try again shortly")
	// ErrClosed: the replica is closed or closing. Definite.
	ErrClosed = errors.New("replica is closed")
	// ErrFailed: the replica's log has failed (a failed fsync, damage); it refuses everything. errors.Is finds the
	// cause too. Definite.
	ErrFailed = errors.New("replica has failed")
	// ErrBusy: another change of the configuration or the leadership is under way. Try again.
	ErrBusy = errors.New("busy with another change")
)

// NotLeaderError names the leader to go to. It wraps ErrNotLeader.
type NotLeaderError struct {
	Name     string
	Leader   raft.ServerAddress // "" if there is none, or it is not known
	LeaderID raft.ServerID
	Term     uint64
}

// Error says it in plain words.
func (e *NotLeaderError) Error() string {
	if e.Leader == "" {
		return fmt.Sprintf("%s: %v, and no leader is known in term %d", e.Name, ErrNotLeader, e.Term)
	}
	return fmt.Sprintf("%s: %v; the leader in term %d is %s", e.Name, ErrNotLeader, e.Term, e.Leader)
}

// Unwrap returns ErrNotLeader.
func (e *NotLeaderError) Unwrap() error { return ErrNotLeader }

// UnknownProducerError refuses a batch that is not the first of its producer, of which the partition knows nothing. It
// wraps ErrOutOfOrderSequence.
type UnknownProducerError struct {
	ProducerID int64
	Sequence   int32
	LogStart   record.Offset
}

// Error says it in plain words.
func (e *UnknownProducerError) Error() string {
	return fmt.Sprintf("producer %d is not known here, so its sequence begins at 0: %v: got %d", e.ProducerID,
		ErrOutOfOrderSequence, e.Sequence)
}

// Unwrap returns ErrOutOfOrderSequence.
func (e *UnknownProducerError) Unwrap() error { return ErrOutOfOrderSequence }

// ExpectedOffsetError carries the next offset that an append would get, counting batches in flight. It wraps
// ErrExpectedOffset.
type ExpectedOffsetError struct {
	Name           string
	Expected, Next record.Offset
	LogStart       record.Offset
	HighWatermark  record.Offset
}

// Error says it in plain words.
func (e *ExpectedOffsetError) Error() string {
	return fmt.Sprintf("%s: %v: expected %d, the next one is %d: read what was written in between and decide again",
		e.Name, ErrExpectedOffset, e.Expected, e.Next)
}

// Unwrap returns ErrExpectedOffset.
func (e *ExpectedOffsetError) Unwrap() error { return ErrExpectedOffset }

// RangeError carries the bounds of what can be read: from LogStart to HighWatermark. It wraps ErrOffsetOutOfRange.
type RangeError struct {
	Name                            string
	Offset, LogStart, HighWatermark record.Offset
}

// Error says it in plain words.
func (e *RangeError) Error() string {
	why := "is negative"
	switch {
	case e.Offset > e.HighWatermark:
		why = "is after the end of the log"
	case e.Offset >= 0:
		why = "has been deleted"
	}
	return fmt.Sprintf("%s: %v: offset %d %s; the log starts at offset %d, and its high watermark is %d",
		e.Name, ErrOffsetOutOfRange, e.Offset, why, e.LogStart, e.HighWatermark)
}

// Unwrap returns ErrOffsetOutOfRange.
func (e *RangeError) Unwrap() error { return ErrOffsetOutOfRange }
