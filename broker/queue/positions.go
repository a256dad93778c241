package queue

import (
	"bytes"
	"context"
	"errors"
	"math"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/internal/base/positions"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Delayed messages come due in another order than that of the log, so to read a batch for each would read every batch
// many times. When the first message of a part of the log is due, the leader notes the positions of the other delayed
// records there. Only open messages are looked up, which were visible when they were opened.

// positionsMax bounds the positions of a partition, in bytes.
const positionsMax = 64 << 20

var _ positions.Log = (*partition.Replica)(nil)

// dueLater is the Note of an extent.
type dueLater struct {
	since int64        // when the message was due for which the extent was read, Unix ms
	left  atomic.Int64 // the records that are due later, and have not been read
}

// delayedPositions has the positions of a partition's delayed records. Its lock is taken after a desk's, and before the
// account's.
type delayedPositions struct{ positions.Cache }

func newDelayedPositions(a *Account) *delayedPositions {
	return &delayedPositions{positions.Cache{Budget: a, BytesMax: positionsMax}}
}

// collectDelayed is finder.collect for one open message that has waited for its due time.
func (ps *delayedPositions) collectDelayed(
	ctx context.Context, log Records, f *finder, settings *Settings, offset record.Offset,
) (found []record.Record, gone []record.Offset, err error) {
	if direct, ok := log.(positions.Log); ok && offset >= log.Offsets().LogStart {
		e := ps.At(offset)
		if e == nil && !f.has(offset) && ps.Budget.HasSpare() {
			e = scanDelayed(direct, f, settings, offset)
			ps.Remove(0, log.Offsets().LogStart)
			ps.Add(e)
		}
		if found := ps.read(direct, e, settings, offset); len(found) > 0 {
			return found, nil, nil
		}
	}
	return f.collect(ctx, log, []record.Offset{offset}, 1, 1)
}

// scanDelayed reads the part of the log around an offset, and gives the finder the batch with that offset. It returns
// nil if no other record there is due later.
func scanDelayed(log positions.Log, f *finder, settings *Settings, offset record.Offset) *positions.Extent {
	note := &dueLater{since: math.MaxInt64}
	var dues []int64
	e := positions.Scan(log, offset, func(batch []byte, h record.Header) bool {
		if h.BaseOffset <= offset && offset < h.Next() {
			f.open(bytes.Clone(batch), h)
		}
		return true
	}, func(r *record.Record) bool {
		due := settings.due(r)
		if due <= 0 {
			return false
		}
		if r.Offset == offset {
			note.since = due
		}
		dues = append(dues, due)
		return true
	})
	for _, due := range dues {
		if due > note.since {
			note.left.Add(1)
		}
	}
	if e == nil || note.left.Load() == 0 {
		return nil
	}
	e.Note = note
	return e
}

// read returns one record by its position in an extent, which may be nil, or none.
func (ps *delayedPositions) read(
	log positions.Log, e *positions.Extent, settings *Settings, offset record.Offset,
) []record.Record {
	batch, _, err := e.Read(log, offset, offset+1, 0)
	if errors.Is(err, positions.ErrUnlisted) {
		return nil
	}
	var found []record.Record
	if err == nil {
		found, err = record.Decode(batch, len(batch))
	}
	if err != nil {
		ps.Remove(e.From, e.To)
		return nil
	}
	note := e.Note.(*dueLater)
	if settings.due(&found[0]) > note.since {
		note.left.Add(-1)
	}
	if note.left.Load() <= 0 {
		ps.Remove(e.From, e.To)
	}
	return found
}
