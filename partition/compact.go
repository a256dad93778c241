package partition

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// A compacted topic keeps the newest record of each key (cleanup.policy=compact). Each replica compacts its own log,
// whenever its broker has the time. The log consists of a clean part, in which no two records have the same key, and a
// dirty part behind it. A pass notes the newest offset of each key in the dirty part, as many keys as fit into memory.
// Then it rewrites the sealed segments, one after the other, without the records that are superseded. What the pass has
// looked at is clean then. A pass that is interrupted has removed some of these records, and the next one begins again
// where the last complete one ended.
//
// Only what no leader will take back, and no transaction may still abort, is compacted: whole sealed segments that a
// checkpoint covers, below the last stable offset. The topic's table must have committed them too (table.go).
//
// The log's last record stays, even if it is a tombstone or has no key. Kafka always has it in the active segment, and
// several of its clients cannot reach an end without a record.

// Backlog is what compaction has to do in a replica.
type Backlog struct {
	Compacts               bool  // the replica is of a compacted topic
	CleanBytes, DirtyBytes int64 // of what may be compacted by now
	Due                    bool
}

// Ratio is the share of dirty bytes.
func (b Backlog) Ratio() float64 {
	if b.DirtyBytes == 0 {
		return 0
	}
	return float64(b.DirtyBytes) / float64(b.CleanBytes+b.DirtyBytes)
}

// Compacted is what Compact has done.
type Compacted struct {
	Records int64 // that were removed
	Bytes   int64 // by which the log became smaller; negative if it grew
}

// dirty is the part of a log that may be compacted and has not been.
type dirty struct {
	from, to record.Offset
	Backlog
}

// compacts says whether the replica is to be compacted at all.
func (r *Replica) compacts(s *Settings) bool { return s.Compaction.Enabled && !r.cfg.OnlyMachine }

func (r *Replica) believedNow() time.Time {
	now, _ := r.cfg.Guard.Believe(r.cfg.Now(), time.Now())
	return now
}

// Backlog tells what there is to compact. It only looks at memory.
func (r *Replica) Backlog() Backlog {
	s := r.settings.Load()
	// Objects cannot be compacted, so removing a local tombstone would bring an archived value back.
	if !r.compacts(s) || r.hasArchived() || r.broken() != nil {
		return Backlog{}
	}
	now := r.believedNow()
	d := r.dirty(&s.Compaction, now)
	horizon := r.horizon(&s.Compaction, now)
	d.Compacts = true
	tombstonesGo := r.log.Compaction().Tombstones < min(horizon, r.Offsets().Stable-1)
	d.Due = d.Due || tombstonesGo || slices.ContainsFunc(r.spans(horizon), span.due)
	return d.Backlog
}

func (r *Replica) dirty(s *Compaction, now time.Time) dirty {
	limit := min(r.Offsets().Stable, r.HeldForTable())
	return findDirty(r.log.Segments(), r.log.Compaction().Clean, limit, r.keeper.durableIndex(), s, now)
}

// findDirty looks for what may be compacted: sealed segments below the stable offset that a checkpoint covers, up to
// the first one with a record that is younger than MinLag.
func findDirty(
	segments []raftlog.SegmentInfo, clean, stable record.Offset, covered raftlog.Index, s *Compaction, now time.Time,
) (d dirty) {
	late := false
	for i, seg := range segments {
		young := s.MinLag > 0 && newestTime(segments, i, now) > now.Add(-s.MinLag).UnixMilli()
		if !seg.Sealed || seg.LastIndex > covered || seg.NextOffset > stable || young && seg.NextOffset > clean {
			break
		}
		d.to = seg.NextOffset
		if seg.NextOffset <= clean {
			d.CleanBytes += seg.Bytes
			continue
		}
		if d.DirtyBytes == 0 {
			d.from = max(clean, seg.BaseOffset)
			late = s.MaxLag > 0 && now.Sub(seg.CreatedAt) > s.MaxLag // no record in it is older than that
		}
		d.DirtyBytes += seg.Bytes
	}
	if d.DirtyBytes == 0 {
		d.from = d.to
	}
	d.Due = late || d.Ratio() > s.DirtyRatio
	return d
}

// Compact makes one pass, if one is due. It is only one, since a partition that is written to all the time would keep
// the broker's others from their turn.
//
// The pass notes as many keys as fit into so many bytes of memory. pace is called with the bytes that were read or
// written since it was called last, and may wait; its error ends the pass. Compact may run beside everything else, but
// not twice at a time.
func (r *Replica) Compact(ctx context.Context, memory int64, pace func(context.Context, int) error) (Compacted, error) {
	if !r.Backlog().Due {
		return Compacted{}, nil
	}
	c := &compactor{r: r, pace: pace}
	err := c.pass(ctx, memory)
	r.considerKeyIndex()
	if broken := r.broken(); broken != nil {
		return c.done, broken
	}
	if err != nil {
		return c.done, fmt.Errorf("%s: compaction: %w", r.cfg.Name, err)
	}
	return c.done, nil
}

// compactor is one pass.
type compactor struct {
	r    *Replica
	pace func(context.Context, int) error

	keys       *offsetMap
	end        record.Offset // keys knows the newest record of each key from the dirty part up to here
	removable  record.Offset // tombstones below it go
	last       record.Offset // the last record that readers of committed records can get
	reach      record.Offset // the pass removes nothing from here on
	tombstones record.Offset // the first one that stays
	counted    record.Offset // the records below it are in done
	done       Compacted
}

// ErrNotCompacted ends a pass when the topic is not to be compacted any more, or nobody can tell now. What was removed
// before is right in any case.
var ErrNotCompacted = errors.New("compaction is disabled for the topic, or its settings cannot be confirmed")

func (c *compactor) pass(ctx context.Context, memory int64) error {
	s, err := c.r.currentCompaction(ctx)
	if err != nil {
		return err
	}
	now := c.r.believedNow() // after the settings: the clock may have been outvoted meanwhile
	log, was := c.r.log, c.r.log.Compaction()
	d := c.r.dirty(s, now)
	c.removable, c.last = c.r.horizon(s, now), c.r.Offsets().Stable-1
	c.keys, c.end = newOffsetMap(d.from, d.to, memory), max(d.from, was.Clean)
	begin := c.end
	if err := c.readKeys(ctx, d); err != nil {
		return err
	}
	c.r.keys.compacting.Store(max(int64(c.end), c.r.keys.compacting.Load()))
	// Without new keys, no records go but tombstones. So segments before the first one and behind the last need no look.
	from, to := record.Offset(0), c.end
	if c.end == begin {
		from, to = was.Tombstones, c.removable
	}
	c.reach = to
	c.tombstones = max(from, to)
	var full error
	for _, sp := range c.r.spans(c.removable) {
		if !sp.due() && (sp.first.BaseOffset >= to || sp.last.NextOffset <= from) {
			continue
		}
		if err := c.rewrite(ctx, sp); errors.Is(err, ErrStorageFull) {
			full = err // less may be left of later segments, which makes room for the next pass
		} else if err != nil {
			return err
		}
	}
	if full != nil {
		return full
	}
	return log.SetCompaction(raftlog.Compaction{Clean: c.end, Tombstones: c.tombstones})
}

// step is called after each piece that the pass has read or written. Nobody knows beforehand how much space a pass
// needs: often next to nothing is left of a segment.
func (c *compactor) step(ctx context.Context, bytes int) error {
	if err := c.r.space.checkCompaction(); err != nil {
		return err
	}
	return c.pace(ctx, bytes)
}

// currentCompaction returns the topic's settings as they are now. What this broker last heard of them may be old, and
// what a pass removes does not come back.
func (r *Replica) currentCompaction(ctx context.Context) (*Compaction, error) {
	s := *r.settings.Load()
	if r.cfg.CurrentSettings != nil {
		var ok bool
		if s, ok = r.cfg.CurrentSettings(ctx); !ok {
			return nil, ErrNotCompacted
		}
	}
	if !r.compacts(&s) || r.hasArchived() {
		return nil, ErrNotCompacted
	}
	return &s.Compaction, nil
}

// readChunk is how many bytes of batches are read at once. The log uses the memory of such reads again.
const readChunk = 1 << 20

// readKeys notes the keys of the dirty part, until there is no room for more.
func (c *compactor) readKeys(ctx context.Context, d dirty) error {
	log := c.r.log
	for c.end < d.to {
		res, err := log.ReadBatchesAs(raftlog.WorkCompaction, c.end, d.to, readChunk)
		if err != nil {
			return err
		}
		aborted, err := log.AbortedBatches(c.end, res.Next)
		full := false
		for _, b := range res.Batches {
			if err == nil && !full {
				full, err = c.noteKeys(b, aborted)
			}
		}
		if res.Release != nil {
			res.Release()
		}
		if err != nil || full {
			return err
		}
		c.end = res.Next
		if err := c.step(ctx, res.Bytes); err != nil {
			return err
		}
	}
	return nil
}

// errMapFull ends a walk over records.
var errMapFull = errors.New("no room for more keys")

// noteKeys notes the keys of one batch. full says that some did not fit; end is at the first of those then. A batch
// that was damaged before it was stored ends the pass: records of other keys would go for keys that are wrong.
func (c *compactor) noteKeys(batch []byte, aborted func(record.Header) bool) (full bool, err error) {
	h, err := record.ValidateStored(batch)
	if err != nil || h.Attributes.IsControl() || aborted(h) {
		return false, err
	}
	from, keys := c.end, make([]hashedKey, 0, keysAtOnce)
	err = record.Walk(batch, c.r.cfg.Limits.StateBytes, func(r *record.Record) (err error) {
		if r.Offset >= from && r.Key != nil {
			keys = append(keys, hashedKey{hashKey(r.Key), r.Offset})
		}
		if len(keys) == keysAtOnce {
			err, keys = c.putKeys(keys), keys[:0]
		}
		return err
	})
	if err == nil {
		err = c.putKeys(keys)
	}
	if errors.Is(err, errMapFull) {
		return true, nil
	}
	return false, err
}

// keysAtOnce is how many keys are hashed before they are put into the table. Nearly each put misses the processor's
// cache, and in a loop of their own these misses overlap.
const keysAtOnce = 64

type hashedKey struct {
	hash   keyHash
	offset record.Offset
}

func (c *compactor) putKeys(keys []hashedKey) error {
	for _, k := range keys {
		if !c.keys.put(k.hash, k.offset) {
			c.end = k.offset
			return errMapFull
		}
	}
	return nil
}

// rewrite removes from a span what is superseded.
func (c *compactor) rewrite(ctx context.Context, sp span) error {
	if _, err := c.r.currentCompaction(ctx); err != nil {
		return err
	}
	if c.r.HeldForTable() < c.reach {
		return fmt.Errorf("a table has begun to need the records: %w", ErrNotCompacted)
	}
	aborted, err := c.r.log.AbortedBatches(sp.first.BaseOffset, sp.last.NextOffset)
	if err == nil {
		var saved int64
		edit := func(batch []byte) ([]byte, error) { return c.edit(batch, aborted) }
		if sp.condense {
			saved, err = c.r.log.Condense(ctx, sp.first.FirstIndex, sp.last.FirstIndex, edit, c.step)
		} else {
			saved, err = c.r.log.Rewrite(ctx, sp.first.FirstIndex, edit, c.step)
		}
		c.done.Bytes += saved
	}
	if err != nil && c.r.log.FirstOffset() > sp.last.BaseOffset {
		return nil // retention has removed all of the span
	}
	return err
}

// edit returns a batch without the records that go.
func (c *compactor) edit(batch []byte, aborted func(record.Header) bool) ([]byte, error) {
	h, err := record.ParseHeader(batch)
	if err != nil || h.Count == 0 || h.BaseOffset >= c.end {
		return batch, err
	}
	gone := aborted(h)
	out, left, err := record.Filter(batch, c.r.cfg.Limits.StateBytes,
		func(r *record.Record) bool { return !gone && c.stays(r) })
	if h.BaseOffset >= c.counted { // Rewrite may ask twice
		c.done.Records += int64(h.Count) - int64(left)
		c.counted = h.Next()
	}
	if err != nil {
		return nil, err
	}
	return fitBatch(out, max(len(batch), c.r.settings.Load().MaxMessageBytes), maxEntryBytes, c.r.cfg.Limits.StateBytes)
}

// stays decides about a record. One without a key goes, as in Kafka: it is from before the topic was compacted.
func (c *compactor) stays(r *record.Record) bool {
	switch {
	case r.Offset >= c.end:
		return true
	case r.Offset == c.last && (r.Key == nil || r.Value == nil):
		c.tombstones = min(c.tombstones, r.Offset) // so that a later pass comes back for it
	case r.Key == nil, c.keys.superseded(r):
		return false
	case r.Value == nil && r.Offset < c.removable:
		return false
	case r.Value == nil:
		c.tombstones = min(c.tombstones, r.Offset)
	}
	return true
}
