package keyindex

import (
	"context"
	"errors"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// replayBytes is how much of the log a memtable covers before it is flushed. A restart reads that again.
	replayBytes = 64 << 20
	// saveBytes is the same for a clean stop.
	saveBytes = 1 << 20
	// catchUpReads bounds the reads of the log in one CatchUp.
	catchUpReads = 16
)

// memtable has the entries of [from, next) in offset order. It is only appended to, so a copy is a snapshot.
type memtable struct {
	from, next record.Offset
	entries    []Entry
	tags       []byte // the low two bytes of each hash, for a fast linear search
	logBytes   int64
	generation uint64
	caughtUp   bool
}

func (m *memtable) memory() int64 { return int64(cap(m.entries)*entryBytes + cap(m.tags)) }

// CatchUp indexes the records below an offset, if that takes little reading and no writing. Otherwise it returns
// ErrBuilding.
func (x *Index) CatchUp(ctx context.Context, to record.Offset) error {
	for reads := 0; ; reads++ {
		switch c := x.snapshot(); {
		case c.loaded && c.mem.next >= to:
			return nil
		case !c.loaded || reads == catchUpReads:
			return ErrBuilding
		}
		if err := x.writing.do(ctx, func() error { return x.extend(ctx, to) }); err != nil {
			return err
		}
	}
}

// extend adds one read of the log to the memtable, unless it has reached an offset. The caller holds x.writing.
func (x *Index) extend(ctx context.Context, to record.Offset) error {
	m, v := x.snapshot().mem, x.source.View()
	if m.next <= v.Start || m.next < v.Local { // archived records become a hole, which Maintain fills
		first := max(v.Start, v.Local)
		m = memtable{from: first, next: first, generation: v.Generation}
	}
	if m.next < to {
		if x.pool.exceeds(&m, 2) {
			return ErrBuilding
		}
		if n := len(m.entries); cap(m.entries)-n < n/8 && 4*n < 3*x.pool.flushEntries {
			m.entries = slices.Grow(m.entries, n) // append grows large slices in small steps, which copies far more
		}
		c := Chunk{Entries: m.entries, Next: m.next, To: v.End, Limit: 2 * x.pool.flushEntries, Bytes: m.logBytes}
		if err := x.source.ReadLocal(ctx, &c); err != nil {
			if x.source.View().Local > m.next { // trimmed meanwhile
				return nil
			}
			return err
		}
		for _, e := range c.Entries[len(m.entries):] {
			m.tags = le.AppendUint16(m.tags, uint16(e.Hash))
		}
		m.entries, m.next, m.logBytes = c.Entries, c.Next, c.Bytes
	}
	m.caughtUp = m.caughtUp || m.next >= v.End
	x.change(func(c *contents) { c.mem = m })
	return nil
}

// Update does one step of following the log, and reports whether it should be called again at once.
func (x *Index) Update(ctx context.Context) (more bool, err error) {
	err = x.pool.updates.do(ctx, func() error {
		v := x.source.View()
		err := x.writing.do(ctx, func() error {
			if err := x.load(); err != nil {
				return err
			}
			return x.extend(ctx, v.End)
		})
		if err != nil && !errors.Is(err, ErrBuilding) {
			return err
		}
		c := x.snapshot()
		more = c.loaded && c.mem.next < v.End
		evicted := max(c.mem.from, v.Start) < v.Local // a restart would need the object store
		if c.loaded && (x.pool.exceeds(&c.mem, 1) || c.mem.logBytes >= replayBytes || evicted) {
			return x.flush(ctx)
		}
		return nil
	})
	return more, err
}

// Save flushes the memtable if that shortens the next start. It must not overlap with Update.
func (x *Index) Save(ctx context.Context) error {
	if x.snapshot().mem.logBytes < saveBytes {
		return nil
	}
	return x.pool.updates.do(ctx, func() error { return x.flush(ctx) })
}

// flush writes the memtable as a run. Lookups may extend the memtable meanwhile.
func (x *Index) flush(ctx context.Context) error {
	generation := x.source.View().Generation
	old := x.snapshot().mem
	if old.from == old.next {
		return nil
	}
	r, err := x.writeEntries(footer{From: old.from, To: old.next, Generation: old.generation}, old.entries)
	if err != nil {
		return err
	}
	unused := []*run{r}
	err = x.writing.do(ctx, func() error {
		x.change(func(c *contents) {
			if m, n := &c.mem, len(old.entries); m.from == old.from {
				m.from, m.generation, m.logBytes = old.next, generation, m.logBytes-old.logBytes
				m.entries, m.tags = slices.Concat(m.entries[n:]), slices.Concat(m.tags[2*n:]) // copies free the rest
				unused = c.insert(r)
			}
		})
		return nil
	})
	return errors.Join(err, x.remove(unused...))
}
