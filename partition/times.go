package partition

import (
	"cmp"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// errStop ends a walk over records.
var errStop = errors.New("stop")

// OffsetForTimestamp finds the first record that the isolation lets a reader see with a timestamp (Unix ms) at or after
// ms. The isolation is one optional value, ReadUncommitted by default. Leader only.
func (r *Replica) OffsetForTimestamp(
	ms int64, i ...record.Isolation,
) (offset record.Offset, ts int64, found bool, err error) {
	if err := r.serves(); err != nil {
		return -1, -1, false, err
	}
	seen := r.Offsets()
	from, limit := seen.LogStart, seen.End(cmp.Or(i...))
	for from < limit {
		batch, ok, err := r.batchForTimestamp(ms, from, limit)
		if err != nil {
			return -1, -1, false, r.readError(from, err)
		}
		if !ok {
			break
		}
		offset, ts, found, next, err := r.firstRecord(batch, from, func(t int64) bool { return t >= ms })
		if err != nil || found {
			return offset, ts, found, err
		}
		from = next // the batch's late records are before the log start
	}
	return -1, -1, false, nil
}

// MaxTimestamp finds the first record with the largest timestamp, as OffsetForTimestamp. Leader only.
func (r *Replica) MaxTimestamp(i ...record.Isolation) (offset record.Offset, ts int64, found bool, err error) {
	if err := r.serves(); err != nil {
		return -1, -1, false, err
	}
	seen := r.Offsets()
	from, limit := seen.LogStart, seen.End(cmp.Or(i...))
	offset, ts = -1, -1
	for from < limit {
		batch, ok, err := r.maxTimestampBatch(from, limit)
		if err != nil || !ok {
			return offset, ts, found, r.readErrorOrNil(from, err)
		}
		h, err := record.ParseHeader(batch)
		if err != nil {
			return -1, -1, false, r.readError(from, err)
		}
		err = record.Walk(batch, r.cfg.Limits.StateBytes, func(rec *record.Record) error {
			if rec.Offset >= from && rec.Timestamp > ts {
				offset, ts, found = rec.Offset, rec.Timestamp, true
			}
			return nil
		})
		if err != nil {
			return -1, -1, false, r.readError(from, err)
		}
		if ts >= h.MaxTimestamp {
			break
		}
		from = h.Next() // the batch's newest record is before the log start, so a later batch may have the answer
	}
	return offset, ts, found, nil
}

func (r *Replica) readErrorOrNil(offset record.Offset, err error) error {
	if err == nil {
		return nil
	}
	return r.readError(offset, err)
}

// firstRecord finds the batch's first record at or after from whose timestamp suits. next is the offset after the
// batch.
func (r *Replica) firstRecord(
	batch []byte, from record.Offset, suits func(int64) bool,
) (offset record.Offset, ts int64, found bool, next record.Offset, err error) {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return -1, -1, false, 0, r.readError(from, err)
	}
	offset, ts = -1, -1
	err = record.Walk(batch, r.cfg.Limits.StateBytes, func(rec *record.Record) error {
		if rec.Offset < from || !suits(rec.Timestamp) {
			return nil
		}
		offset, ts, found = rec.Offset, rec.Timestamp, true
		return errStop
	})
	if err != nil && !errors.Is(err, errStop) {
		return -1, -1, false, 0, r.readError(from, err)
	}
	return offset, ts, found, h.Next(), nil
}

// Age is how long ago the record at an offset was written: the time since its leader appended it, whatever timestamp
// its producer gave it. An offset before the log start stands for the log start, and one in the gap of a recovery for
// the gap's end. Age is 0 where nothing was written yet, and negative if it is not known. Leader only.
func (r *Replica) Age(offset record.Offset) (time.Duration, error) {
	if err := r.serves(); err != nil {
		return -1, err
	}
	start, end := r.Bounds()
	offset = r.Gaps().Pass(max(offset, start))
	if offset >= end {
		return 0, nil
	}
	at, err := r.appendedAt(offset, end)
	if err != nil || at.IsZero() {
		return -1, r.readErrorOrNil(offset, err)
	}
	return max(0, r.cfg.Now().Sub(at)), nil
}

// BacklogAge is the Age of the first record that a consumer at an offset has yet to read, or 0 without one. It skips
// the transaction markers of the local log, because a consumer that commits each record stays before the last marker.
func (r *Replica) BacklogAge(offset record.Offset) (time.Duration, error) {
	if err := r.serves(); err != nil {
		return -1, err
	}
	start, end := r.Bounds()
	offset = r.Gaps().Pass(max(offset, start))
	if offset >= end || offset < r.LocalStart() {
		return r.Age(offset)
	}
	at, found, err := r.log.RecordAppendedAt(offset, end)
	switch {
	case err == nil && !found:
		return 0, nil
	case err != nil || at.IsZero():
		return -1, r.readErrorOrNil(offset, err)
	}
	return max(0, r.cfg.Now().Sub(at)), nil
}
