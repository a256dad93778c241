package partition

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/partition/internal/archive"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// remoteTimeout bounds how long a read waits for the object store.
const remoteTimeout = 10 * time.Second

// errBehind is the state of a follower that has installed a checkpoint, and has not yet applied the later commands
// that archived or trimmed the records before it.
var errBehind = errors.New("this replica is catching up")

// remoteError hides the cause from errors.Is: nothing that the store returns may be taken for a state of the replica.
func (r *Replica) remoteError(offset record.Offset, cause error) error {
	if broken := r.broken(); broken != nil {
		return broken
	}
	return fmt.Errorf("%s: read at offset %d: %w: %s", r.cfg.Name, offset, ErrRemoteUnavailable, cause.Error())
}

// readRemote completes a read at an offset that the local log does not have.
func (r *Replica) readRemote(ctx context.Context, req ReadRequest, res ReadResult) (_ ReadResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	res.Read = record.Read{Next: req.Offset}
	err = r.readObjectAt(ctx, req.Offset, func(o *raftlog.Object, content io.ReaderAt) (err error) {
		limit, maxBytes := res.End(req.Isolation), max(req.MaxBytes, 1)
		if spans, ok := content.(RemoteSpans); ok && spans.Crowded(maxBytes) {
			res.Crowded = true
			res.Read, err = readSpan(o, spans, req.Offset, limit, maxBytes)
			return err
		}
		res.Read, err = o.ReadBatches(content, req.Offset, limit, maxBytes)
		if ahead, ok := content.(RemoteReadAhead); ok && err == nil {
			ahead.ReadAhead(func(ctx context.Context) iter.Seq[RemoteObject] { return r.objectsAfter(ctx, req.Offset) })
		}
		return err
	})
	if err == nil && req.Isolation == record.ReadCommitted {
		res.Aborted, err = r.abortedInTiers(ctx, req.Offset, res.Next)
	}
	logStart, _ := r.Bounds()
	if err == nil && req.Offset >= logStart {
		r.traffic.out.Add(int64(res.Bytes))
		return res, nil
	}
	if res.Release != nil {
		res.Release()
	}
	if res.Read = (record.Read{Next: req.Offset}); req.Offset < logStart {
		return res, r.rangeError(req.Offset)
	}
	return res, r.remoteError(req.Offset, err)
}

// RemoteSpans may be implemented by the content that RemoteStore.ReadObject passes on.
type RemoteSpans interface {
	// Crowded is called once for each read of batches. It reports whether the store could not keep the bytes around the
	// read until the next one, so that the read should use ReadSpan.
	Crowded(maxBytes int) bool
	// ReadSpan downloads a span, unless the store still has one that includes its beginning. It returns the Next of the
	// span that content has. content can read other bytes too, and is valid until release.
	ReadSpan(want RemoteSpan) (content io.ReaderAt, next record.Offset, release func(), err error)
}

// RemoteSpan is a result of raftlog.Object.Span.
type RemoteSpan struct {
	Pos, End int64
	Next     record.Offset
}

// spanBytesMax bounds the memory that readSpan needs beside its result.
const spanBytesMax = 4 << 20

// readSpan is ReadBatches that downloads only what it returns. The result refers to none of the span's memory.
func readSpan(o *raftlog.Object, spans RemoteSpans, from, limit record.Offset, maxBytes int) (record.Read, error) {
	pos, end, next := o.Span(from, min(maxBytes, spanBytesMax))
	content, next, release, err := spans.ReadSpan(RemoteSpan{pos, end, next})
	if err != nil {
		return record.Read{}, err
	}
	defer release()
	res, err := o.ReadBatches(content, from, min(limit, next), maxBytes)
	hasRecords := slices.ContainsFunc(res.Batches, func(b []byte) bool { return record.CountOf(b) > 0 })
	if err != nil || next >= limit || hasRecords {
		return res, err
	}
	if res.Release != nil {
		res.Release()
	}
	return o.ReadBatches(content, from, limit, maxBytes) // some clients cannot get past a response without records
}

// readObjectAt reads the object that has an offset.
func (r *Replica) readObjectAt(ctx context.Context, at record.Offset,
	f func(*raftlog.Object, io.ReaderAt) error) error {
	c, logStart := r.catalog()
	holds := func(e archive.Entry) bool { return max(e.BaseOffset, logStart) <= at && at < e.NextOffset }
	for e, err := range r.withPages(ctx, c).Objects(nil, holds) {
		if err != nil {
			return err
		}
		return r.readObject(ctx, e, f)
	}
	return errBehind
}

// objectsAfter yields the objects with records that follow the one with an offset, up to the first that the local log
// has too, since no read will ask the store for that. An error of the store ends it.
func (r *Replica) objectsAfter(ctx context.Context, at record.Offset) iter.Seq[RemoteObject] {
	return func(yield func(RemoteObject) bool) {
		c, _ := r.catalog()
		local := r.LocalStart()
		reaches := func(e archive.Entry) bool { return e.NextOffset > max(at, e.BaseOffset) && e.BaseOffset < local }
		for e, err := range r.withPages(ctx, c).Objects(nil, reaches) {
			if err != nil {
				return
			}
			if e.BaseOffset <= at {
				continue
			}
			if more := yield(remoteObject(e)); !more {
				return
			}
		}
	}
}

// abortedInTiers lists the aborted transactions with records in [from, to), which is archived. Their markers may be in
// any later object, or in the local log.
func (r *Replica) abortedInTiers(ctx context.Context, from, to record.Offset) ([]record.AbortedTransaction, error) {
	c, _ := r.catalog()
	local, err := r.log.Aborted(c.End.Offset, to)
	if errors.Is(err, raftlog.ErrOutOfRange) {
		if now, _ := r.catalog(); now.End.Offset > c.End.Offset { // archived and evicted meanwhile
			return r.abortedInTiers(ctx, from, to)
		}
		err = errBehind
	}
	if err != nil {
		return nil, err
	}
	var list []record.AbortedTransaction
	aborts := func(e archive.Entry) bool { return e.NextOffset > from && e.FirstAborted >= 0 && e.FirstAborted < to }
	err = r.readObjects(ctx, c, nil, aborts, func(o *raftlog.Object, _ io.ReaderAt) error {
		list = append(list, o.Aborted(from, to)...)
		return nil
	})
	return append(list, local...), err
}

// readObjects reads each wanted object; see archive.Reader.Objects.
func (r *Replica) readObjects(
	ctx context.Context, c archive.Catalog, order func(a, b archive.Entry) int, wanted func(archive.Entry) bool,
	read func(*raftlog.Object, io.ReaderAt) error,
) error {
	for e, err := range r.withPages(ctx, c).Objects(order, wanted) {
		if err == nil {
			err = r.readObject(ctx, e, read)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
