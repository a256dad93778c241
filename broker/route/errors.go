package route

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// errorCodes is the one table from the errors of all parts to the codes that clients see. The first row that matches
// counts: what says more about the outcome stands above what says less.
var errorCodes = []struct {
	err  error
	code api.Code
}{
	{partition.ErrOutcomeUnknown, api.CodeRequestTimedOut},
	{partition.ErrNotLeader, api.CodeNotLeader},
	{partition.ErrOutOfOrderSequence, api.CodeOutOfOrderSequence},
	{partition.ErrDuplicateSequence, api.CodeDuplicateSequence},
	{partition.ErrProducerFenced, api.CodeProducerFenced},
	{partition.ErrNotRegistered, api.CodeConcurrentTransactions},
	{partition.ErrTooManyTransactions, api.CodeThrottled},
	{partition.ErrTooManyProducers, api.CodeThrottled},
	{partition.ErrMarkerFenced, api.CodeTransactionCoordinatorFenced},
	{partition.ErrExpectedOffset, api.CodeExpectedOffsetMismatch},
	{partition.ErrOffsetOutOfRange, api.CodeOffsetOutOfRange},
	{partition.ErrRemoteUnavailable, api.CodeStorageError},
	{partition.ErrInvalidTimestamp, api.CodeInvalidTimestamp},
	{partition.ErrTooLarge, api.CodeMessageTooLarge},
	{partition.ErrStorageFull, api.CodeStorageFull},
	{partition.ErrQueueFull, api.CodeStorageFull},
	{partition.ErrTableBehind, api.CodeStorageFull},
	{partition.ErrReadOnly, api.CodePolicyViolation},
	{partition.ErrSealed, api.CodePolicyViolation},
	{partition.ErrThrottled, api.CodeThrottled},
	{partition.ErrClosed, api.CodeLeaderNotAvailable}, // closing: it moves elsewhere, or this broker stops
	{partition.ErrFailed, api.CodeStorageError},
	{partition.ErrBusy, api.CodeLeaderNotAvailable},
	{raftlog.ErrNoSpace, api.CodeStorageFull},
	{raftlog.ErrPoisoned, api.CodeStorageError},
	{record.ErrTooLarge, api.CodeMessageTooLarge},
	{record.ErrUnsupportedCompression, api.CodeUnsupportedCompression},
	{record.ErrCorrupt, api.CodeCorruptBatch},
	{record.ErrInvalid, api.CodeInvalidRecord},
	{metadata.ErrOutcomeUnknown, api.CodeRequestTimedOut},
	{metadata.ErrNoLeader, api.CodeControllerNotAvailable},
	{metadata.ErrNotLeader, api.CodeControllerNotAvailable},
	{metadata.ErrClosed, api.CodeShuttingDown},
	{transport.ErrClosed, api.CodeShuttingDown},
	{transport.ErrConnLost, api.CodeRequestTimedOut}, // the other broker may have done it
	{context.DeadlineExceeded, api.CodeRequestTimedOut},
	{context.Canceled, api.CodeRequestTimedOut},
}

// Error makes an *api.Error of any error. tp, if not nil, is the partition concerned.
func (r *Router) Error(err error, tp *api.TopicPartition) error {
	if err == nil {
		return nil
	}
	var e *api.Error
	if errors.As(err, &e) {
		return e
	}
	out := &api.Error{Code: codeFor(err), Message: err.Error(), TP: tp, Cause: err}
	var notLeader *partition.NotLeaderError
	var expected *partition.ExpectedOffsetError
	var bounds *partition.RangeError
	var unknown *partition.UnknownProducerError
	switch {
	case errors.As(err, &notLeader):
		out.Leader, out.LeaderEpoch = r.endpointAt(notLeader.Leader), int32(notLeader.Term)
	case errors.As(err, &expected):
		// The next offset is what a conditional producer wants to know; it counts batches in flight.
		out.LogStart, out.HighWatermark = expected.LogStart, expected.Next
	case errors.As(err, &bounds):
		out.LogStart, out.HighWatermark = bounds.LogStart, bounds.HighWatermark
	case errors.As(err, &unknown):
		out.LogStart, out.Cause = unknown.LogStart, errors.Join(err, api.ErrProducerNotKnown)
	case errors.Is(err, partition.ErrTooManyProducers):
		out.Cause = errors.Join(err, api.ErrProducerNotAdmitted)
	}
	if out.Code == api.CodeLeaderNotAvailable && r.Stopping() {
		out.Code = api.CodeShuttingDown
	}
	return out
}

// CallError is Error for what a call to another broker returned. If that did not answer, the client may try again
// (CodeLeaderNotAvailable): there will be another leader.
func (r *Router) CallError(err error, tp *api.TopicPartition) error {
	for _, lost := range []error{transport.ErrUnreachable, transport.ErrConnLost, transport.ErrBusy,
		transport.ErrNoHandler} {
		if errors.Is(err, lost) {
			return &api.Error{Code: api.CodeLeaderNotAvailable, Message: err.Error(), TP: tp, Cause: err}
		}
	}
	return r.Error(err, tp)
}

func codeFor(err error) api.Code {
	for _, row := range errorCodes {
		if errors.Is(err, row.err) {
			return row.code
		}
	}
	return api.CodeInternal
}

// endpointAt is where clients reach the broker with that Raft address; nil if it is not known, or this very broker.
func (r *Router) endpointAt(addr raft.ServerAddress) *api.Endpoint {
	id, ok := metadata.ParseServerAddress(addr)
	if !ok || id == r.ID {
		return nil
	}
	return r.Endpoint(id)
}

// Coded gives the errors of a handler, which answers other brokers, their codes.
func Coded[Req, Resp any](
	r *Router, serve func(context.Context, Req) (Resp, error),
) func(context.Context, Req) (Resp, error) {
	return func(ctx context.Context, req Req) (Resp, error) {
		resp, err := serve(ctx, req)
		return resp, r.Error(err, nil)
	}
}

// NotStored reports whether an attempt to append has certainly failed.
func NotStored(err error) bool { return !idempotent.MayBeStored(err) }
