// Package anywhere appends, reads and commits through any broker, for protocols whose clients do not look for leaders.
//
// Its functions set Forward in the request and call the ordinary operations. So ACLs, quotas and tenants apply once, at
// the broker that the client is connected to, however often that broker retries.
package anywhere

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Append stores a batch as a whole and at most once, also across leader changes. Batches for one partition are stored
// in call order, and small ones are merged. The batch must have no producer ID.
//
// Append blocks only to look up a schema, so the caller accounts for the batch's memory until done is called. done must
// not block. A batch is dropped if ctx ends before it is sent. A caller that cancels ctx in done, after an error,
// thereby stores nothing behind a rejected batch.
func Append(ctx context.Context, b api.Log, req api.AppendRequest, done func(api.AppendResult, error)) {
	req.Forward = true
	b.AppendAsync(ctx, req, done)
}

// OutcomeUnknown reports whether a batch may be stored in spite of Append's error.
func OutcomeUnknown(err error) bool { return api.CodeOf(err) == api.CodeRequestTimedOut }

// Fetch reads partitions from their leaders. It waits up to MaxWait for a record or an error that is not Transient.
// Each leader returns its first batch even beyond MaxBytes. MinBytes, Local and Rack are ignored.
func Fetch(ctx context.Context, b api.Log, req api.FetchRequest) ([]api.FetchResult, error) {
	req.Forward = true
	return b.Fetch(ctx, req)
}

// Transient reports whether a leader change can cause and end an error.
func Transient(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeNotLeader, api.CodeLeaderNotAvailable, api.CodeRequestTimedOut, api.CodeShuttingDown,
		api.CodeStorageError, api.CodeNotCoordinator, api.CodeCoordinatorNotAvailable:
		return true
	}
	return false
}

// decodedBytesMax bounds a decompressed batch.
const decodedBytesMax = 64 << 20

// Records calls visit for each record from an offset on, without transaction markers and aborted records. A record is
// valid until visit returns. An error of visit ends the walk.
func Records(read *api.FetchResult, from record.Offset, visit func(*record.Record) error) error {
	batches, err := record.Visible(read.Batches, read.Aborted)
	for i := 0; err == nil && i < len(batches); i++ {
		err = record.Walk(batches[i], decodedBytesMax, func(r *record.Record) error {
			if r.Offset < from {
				return nil
			}
			return visit(r)
		})
	}
	return err
}

// Commit commits offsets of a group that has no members.
func Commit(ctx context.Context, b api.Groups, group string, offsets []api.OffsetCommit) error {
	return b.CommitOffsets(ctx, api.MemberRef{Group: group, Generation: -1, Forward: true}, offsets)
}
