package partition

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

const (
	// maxFillerOffsets is how many offsets one empty batch spans.
	maxFillerOffsets = math.MaxInt32
	// maxHoleOffsets bounds a hole, and so the empty batches that one batch of a source can cause.
	maxHoleOffsets = 1 << 44
	// maxCommittedBytes keeps raftlog.ExtCommitted within the limit for extensions.
	maxCommittedBytes = 60 << 10
)

// Outcome is what a source knows of a transaction that is open in the mirror where a hole begins.
type Outcome uint8

const (
	// OutcomePending means that the transaction's marker follows the hole.
	OutcomePending Outcome = iota
	// OutcomeCommitted means that the source shows the transaction's records to readers of committed data.
	OutcomeCommitted
	// OutcomeRemoved means that the source has none of the records any more: they were aborted or superseded.
	OutcomeRemoved
)

// Resolver asks the source about a transaction. Compaction removes markers, so a hole may hide the transaction's end.
type Resolver func(ctx context.Context, t OpenTransaction, hole record.Offset) (Outcome, error)

// Append takes the source's next batch, and keeps its memory. It ignores a batch below Next, and fills a hole before
// the batch. The error wraps record.ErrCorrupt if the CRC is wrong, so that fetching again may help, and
// ErrUnmirrorable for any other bad batch.
func (w *MirrorWriter) Append(ctx context.Context, batch []byte) error {
	h, err := w.validate(ctx, batch)
	switch {
	case err != nil || h.Next() <= w.next:
		return err
	case h.Count == 0 && h.BaseOffset == w.next && h.Idempotent() && !h.Attributes.IsControl(): // hides no marker
		return w.propose(ctx, record.BuildEmpty(w.next, h.Next(), -1), nil)
	case h.Count == 0 || h.Attributes.IsControl() && !isMarker(batch):
		return w.SkipTo(ctx, h.Next())
	case h.BaseOffset < w.next:
		return w.unmirrorable("its batch of offsets %d to %d overlaps the mirror's end", h.BaseOffset, h.LastOffset())
	}
	if err := w.SkipTo(ctx, h.BaseOffset); err != nil {
		return err
	}
	extensions, err := w.track(h)
	if err == nil {
		err = w.propose(ctx, batch, extensions)
	}
	if err == nil && !h.Attributes.IsControl() {
		w.r.cfg.Meter.Appended(int(h.Count), len(batch))
		w.r.traffic.in.Add(int64(len(batch)))
	}
	return err
}

func isMarker(batch []byte) bool {
	_, err := record.ParseMarker(batch)
	return err == nil
}

func (w *MirrorWriter) unmirrorable(format string, args ...any) error {
	return fmt.Errorf("%w at offset %d: %s", ErrUnmirrorable, w.next, fmt.Sprintf(format, args...))
}

// validate refuses what readers or compaction could not parse. The topic's limits for producers do not apply.
func (w *MirrorWriter) validate(ctx context.Context, batch []byte) (record.Header, error) {
	h, err := record.ValidateStored(batch)
	switch {
	case err != nil && !record.Intact(batch):
		return h, fmt.Errorf("the source's batch at offset %d: %w: its CRC is wrong", w.next, record.ErrCorrupt)
	case err != nil:
		return h, w.unmirrorable("%v", err)
	case len(batch) > maxEntryBytes:
		return h, w.unmirrorable("a batch has %d bytes, and the limit is %d", len(batch), maxEntryBytes)
	case h.BaseOffset < 0 || h.BaseOffset > math.MaxInt64/2:
		return h, w.unmirrorable("a batch has offset %d", h.BaseOffset)
	case h.Count == 0:
		return h, nil
	case h.Attributes.IsTransactional() && !h.Idempotent():
		return h, w.unmirrorable("a transactional batch has no producer ID")
	}
	walk := func() error {
		if err := record.Walk(batch, w.r.cfg.Limits.StateBytes, func(*record.Record) error { return nil }); err != nil {
			return w.unmirrorable("%v", err)
		}
		return nil
	}
	if h.Attributes.Compression() == record.None {
		return h, walk()
	}
	return h, w.r.seq.decoders().decode(ctx, walk)
}

// track returns the extensions of a batch that begins or ends a transaction. A marker without an open transaction has
// none, and no effect.
func (w *MirrorWriter) track(h record.Header) (extensions []byte, err error) {
	t, open := w.open[h.ProducerID]
	switch {
	case !h.Attributes.IsTransactional() || open != h.Attributes.IsControl():
		return nil, nil
	case open:
		delete(w.open, h.ProducerID)
	case len(w.open) >= maxOpenTransactions:
		return nil, w.unmirrorable("more than %d transactions are open", maxOpenTransactions)
	default:
		t = OpenTransaction{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, First: h.BaseOffset}
		w.open[h.ProducerID] = t
	}
	return mirroredExtensions(t), nil
}

func mirroredExtensions(t OpenTransaction) []byte {
	return raftlog.Transaction{First: t.First, CoordinatorEpoch: -1}.Extensions()
}

// transactions returns the open transactions, the oldest first.
func (w *MirrorWriter) transactions() []OpenTransaction {
	return slices.SortedFunc(maps.Values(w.open), func(a, b OpenTransaction) int { return cmp.Compare(a.First, b.First) })
}

// abort appends a marker of the mirror's own. Its entry also ends the committed transactions in an encoded list.
func (w *MirrorWriter) abort(ctx context.Context, t OpenTransaction, committed []byte) error {
	batch := (&Marker{ProducerID: t.ProducerID, Epoch: t.Epoch}).batch(w.r.cfg.Now())
	record.Stamp(batch, w.next, -1)
	delete(w.open, t.ProducerID)
	return w.propose(ctx, batch, withCommitted(mirroredExtensions(t), committed))
}

func withCommitted(extensions, committed []byte) []byte {
	if committed == nil {
		return extensions
	}
	return raftlog.AppendExtension(extensions, raftlog.ExtCommitted, committed)
}

// SkipTo fills the offsets up to next, for which the source has no records. It ends the open transactions whose
// markers may have been there.
func (w *MirrorWriter) SkipTo(ctx context.Context, next record.Offset) error {
	if next <= w.next {
		return nil
	}
	if next-w.next > maxHoleOffsets {
		return w.unmirrorable("it continues at %d, and a hole is limited to %d offsets", next, int64(maxHoleOffsets))
	}
	committed, removed, err := w.resolveOpen(ctx)
	if err != nil {
		return err
	}
	var list []byte
	for _, t := range committed {
		list = binary.AppendUvarint(list, uint64(t.ProducerID))
	}
	if len(list) > maxCommittedBytes || record.Offset(len(removed)) > next-w.next {
		return w.unmirrorable("compaction has overtaken %d open transactions", len(committed)+len(removed))
	}
	for _, t := range committed {
		delete(w.open, t.ProducerID)
	}
	for ; err == nil && len(removed) > 0; removed, list = removed[1:], nil {
		err = w.abort(ctx, removed[0], list)
	}
	for ; err == nil && w.next < next; list = nil {
		err = w.propose(ctx, record.BuildEmpty(w.next, min(next, w.next+maxFillerOffsets), -1), withCommitted(nil, list))
	}
	return err
}

func (w *MirrorWriter) resolveOpen(ctx context.Context) (committed, removed []OpenTransaction, err error) {
	for _, t := range w.transactions() {
		switch outcome, err := w.resolve(ctx, t, w.next); {
		case err != nil:
			return nil, nil, err
		case outcome == OutcomeCommitted:
			committed = append(committed, t)
		case outcome == OutcomeRemoved:
			removed = append(removed, t)
		}
	}
	return committed, removed, nil
}
