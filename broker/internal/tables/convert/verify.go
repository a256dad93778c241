package convert

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// A position belongs to a log if all of these hold:
//
//  1. The log reaches Next.
//  2. It has the record Last, and shows it to read_committed consumers. Retention or compaction may have removed the
//     record, but a recovery must not have lost it. That also holds in Strict: a cluster removes nothing between its
//     promotion or restore and its takeover, so what is gone was common to both logs.
//  3. It shows them no record between Last and Next. The table has passed markers and aborted records there, and a log
//     that ended among them and has grown again has records at these offsets that the table would skip.
//  4. If a recovery has lost offsets between Last and Next, it has aborted no transaction that began before Last. The
//     table may have seen that transaction's commit.
//
// Within one cluster no offset is used twice, so one read suffices for 3 and 4, and a large aborted transaction is not
// read again in every call. Strict reads all of it.

// verifyBytes is the size of the reads between Last and Next.
const verifyBytes = 256 << 10

// unknownEpoch is that of a record which a takeover has not found. A replica that has compacted less may still have it.
const unknownEpoch = -1

// mismatch says why a position does not belong to a log.
type mismatch string

func (m mismatch) Error() string { return string(m) }

func mismatchf(format string, args ...any) error { return mismatch(fmt.Sprintf(format, args...)) }

// Valid reports whether a log could have the position.
func (p Position) Valid() bool {
	return p.Next >= 0 && (p.Last == nil || p.Last.Offset >= 0 && p.Last.Offset < p.Next)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// digest is a stored format: the CRC-32C of the timestamp, the key's length, the key and the value.
func digest(r *record.Record, scratch *[12]byte) uint32 {
	binary.BigEndian.PutUint64(scratch[:], uint64(r.Timestamp))
	binary.BigEndian.PutUint32(scratch[8:], uint32(len(r.Key)))
	sum := crc32.Update(0, castagnoli, scratch[:])
	sum = crc32.Update(sum, castagnoli, r.Key)
	return crc32.Update(sum, castagnoli, r.Value)
}

// open finds a partition's log and compares it with the position. It ends the range unless they agree.
func (c *call) open(ctx context.Context, p *cursor) record.Offsets {
	offsets, err := c.offsets(ctx, p)
	if err == nil {
		p.end = offsets.Stable
		err = c.verify(ctx, p, offsets)
	}
	if m, ok := errors.AsType[mismatch](err); ok {
		p.Mismatch, p.ended = string(m), true
	} else if err != nil {
		p.fail(err)
	}
	return offsets
}

func (c *call) verify(ctx context.Context, p *cursor, offsets record.Offsets) error {
	next, last := p.To.Next, p.To.Last
	switch {
	case next > offsets.HighWatermark:
		return mismatchf("the table has reached offset %d, but the log ends at offset %d", next, offsets.HighWatermark)
	case next > max(offsets.Stable, offsets.LogStart):
		return fmt.Errorf("a transaction is open at offset %d, which the table has passed", offsets.Stable)
	case last == nil:
		return nil
	case c.req.Strict:
		p.To.Last = &RecordID{Offset: last.Offset, Epoch: unknownEpoch, Digest: last.Digest}
	}
	v := verifier{call: c, cursor: p, last: *last, start: offsets.LogStart, aborting: map[int64]record.Offset{}}
	// If the log begins at Next, its first batch can still be the gap that has taken the place of Last.
	from := max(last.Offset, offsets.LogStart)
	if from > next || from >= offsets.Stable {
		return nil
	}
	for more := true; more; more = c.req.Strict && from < next {
		var err error
		from, err = v.scan(ctx, from)
		if err != nil {
			return err
		}
	}
	return nil
}

// verifier compares the batches from Last to Next with a position.
type verifier struct {
	*call
	cursor *cursor
	last   RecordID
	// start is the log's. The first batch may have deleted records before it.
	start record.Offset
	// aborting has the first offsets of the aborted transactions whose markers are yet to come, by producer.
	aborting map[int64]record.Offset
}

// scan checks one read, and returns the offset after it.
func (v *verifier) scan(ctx context.Context, from record.Offset) (record.Offset, error) {
	next, size := v.cursor.To.Next, verifyBytes
	if next-from <= 1 {
		size = 1
	}
	k, err := v.read(ctx, v.cursor, from, size)
	if err != nil {
		return from, err
	}
	defer k.release()
	for _, t := range k.Aborted {
		if t.FirstOffset <= v.last.Offset {
			v.aborting[t.ProducerID] = t.FirstOffset
		}
	}
	// A read leaves most empty batches out, so a recovery's gap shows only as the distance between other batches.
	end := from
	for i := range k.batches {
		b := &k.batches[i]
		if b.visible || b.header.Count > 0 {
			if err := v.checkEmpty(end, b.first); err != nil {
				return from, err
			}
			end = b.next
		}
		if b.first >= next {
			continue
		}
		if err := v.checkBatch(b); err != nil {
			return from, err
		}
	}
	if err := v.checkEmpty(end, k.Next); err != nil {
		return from, err
	}
	return k.Next, v.worker.Pace(ctx)
}

// gapMin is the least number of consecutive offsets without a record that counts as a recovery's gap. Compaction would
// have to remove a billion consecutive records to leave as many.
const gapMin = 1 << 30

// checkEmpty checks offsets at which the log has no record.
func (v *verifier) checkEmpty(from, to record.Offset) error {
	next := v.cursor.To.Next
	if to-from < gapMin || from > next {
		return nil
	}
	// Compaction may have emptied the offsets before the gap. Their distance to its end is small, but not 0. A large
	// distance means that the read has ended inside the gap.
	lost := func(offset record.Offset) bool {
		distance := record.Distance(offset, to)
		return distance == 0 || distance >= gapMin
	}
	switch {
	case from <= max(v.last.Offset, v.start) && lost(v.last.Offset):
		return mismatchf("the table has the record at offset %d, which a recovery of the log has lost", v.last.Offset)
	case from < next && to > next && len(v.aborting) > 0 && lost(next-1):
		return mismatchf("the table may have rows of the transaction at offset %d, whose end a recovery has lost",
			slices.Min(slices.Collect(maps.Values(v.aborting))))
	}
	return nil
}

func (v *verifier) checkBatch(b *batch) error {
	coversLast := b.first <= v.last.Offset && v.last.Offset < b.next
	switch {
	case b.visible:
		return v.checkRecords(b, coversLast)
	case coversLast && b.header.Count > 0:
		return mismatchf("the table has a row for offset %d, where the log has an aborted record or a marker",
			v.last.Offset)
	case b.header.Attributes.IsControl():
		delete(v.aborting, b.header.ProducerID)
	}
	return nil
}

func (v *verifier) checkRecords(b *batch, coversLast bool) error {
	// An error row for a batch that could not be read has the batch's CRC.
	same := coversLast && b.header.CRC == v.last.Digest
	another := mismatchf("the log has another record at offset %d than the table", v.last.Offset)
	passed := max(v.last.Offset+1, v.start)
	err := b.walk(v.cfg.RecordsBytesMax, func(r *record.Record) error {
		if r.Offset == v.last.Offset && !same {
			if digest(r, &v.scratch) != v.last.Digest {
				return another
			}
			same = true
		}
		if passed <= r.Offset && r.Offset < v.cursor.To.Next {
			return mismatchf("the log has a record at offset %d, which the table has passed without a row", r.Offset)
		}
		return nil
	})
	if _, ok := errors.AsType[mismatch](err); ok {
		return err
	}
	if !same {
		return nil
	}
	// A mirror stamps its own epochs on the batches that it copies.
	if b.header.LeaderEpoch != v.last.Epoch && v.last.Epoch != unknownEpoch && !v.req.Strict {
		return another
	}
	v.cursor.To.Last = &RecordID{Offset: v.last.Offset, Epoch: b.header.LeaderEpoch, Digest: v.last.Digest}
	return nil
}
