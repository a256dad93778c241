package partition

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// FetchRequest says what Fetch reads, and how long it waits.
//
// Deprecated: Use [ReadRequest].
type FetchRequest struct {
	Offset   record.Offset
	MaxBytes int // the first batch is returned even if it is larger
	MinBytes int // 0 and 1: anything
	MaxWait  time.Duration
}

// Fetch reads from req.Offset, including the records of open and aborted transactions. It waits until it has MinBytes,
// MaxWait has passed, or leadership is lost. A short result at the end of the wait is not an error.
//
// Deprecated: Use [Replica.Read] and [Replica.Watch].
func (r *Replica) Fetch(ctx context.Context, req FetchRequest) (ReadResult, error) {
	res, err := r.Read(ctx, ReadRequest{Offset: req.Offset, MaxBytes: req.MaxBytes})
	if err != nil || req.MaxWait <= 0 {
		return res, err
	}
	wait, stop := context.WithTimeout(ctx, req.MaxWait)
	defer stop()
	for res.Bytes < max(min(req.MinBytes, req.MaxBytes), 1) && r.awaitRecords(wait, res.Next) {
		more, err := r.Read(ctx, ReadRequest{Offset: res.Next, MaxBytes: req.MaxBytes - res.Bytes})
		if len(res.Batches) > 0 {
			if err != nil || res.Bytes+more.Bytes > req.MaxBytes {
				return res, nil // the next fetch meets the error, or gets the batch
			}
			// The batches of several reads are left to the garbage collector.
			more.Batches, more.Bytes, more.Release = append(res.Batches, more.Batches...), res.Bytes+more.Bytes, nil
		}
		if res = more; err != nil {
			return res, err
		}
	}
	if err := ctx.Err(); err != nil {
		return res, fmt.Errorf("%s: fetch at offset %d: %w", r.cfg.Name, req.Offset, err)
	}
	return res, nil
}

// awaitRecords waits until a read from the offset is worth trying. It returns false if ctx ends first.
func (r *Replica) awaitRecords(ctx context.Context, from record.Offset) bool {
	wake := make(chan struct{}, 1)
	defer r.Watch(from, record.ReadUncommitted, wake)()
	select {
	case <-wake:
		return true
	case <-ctx.Done():
		return false
	}
}

// ProposeUpkeep is Propose for small commands that may use the disk reserve.
//
// Deprecated: Use [Replica.Propose]. A new leader no longer needs a command before it serves.
func (r *Replica) ProposeUpkeep(ctx context.Context, cmd []byte) (any, error) {
	if err := r.checkCommand(cmd); err != nil {
		return nil, err
	}
	return r.propose(ctx, submission{data: cmd, upkeep: true})
}

// SparseHolder is a Holder that can list the records that it needs.
//
// Deprecated: Use [Holder]. All records stay from the first held one on.
type SparseHolder interface {
	Holder
	ListHeld(needs *Needs)
}
