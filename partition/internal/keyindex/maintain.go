package keyindex

import (
	"context"
	"errors"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Maintain does one step of deleting, merging and rebuilding runs, and reports whether it should be called again at
// once. It may take as long as the object store does.
func (x *Index) Maintain(ctx context.Context) (more bool, err error) {
	c, v := x.snapshot(), x.source.View()
	if len(c.spans) > 0 && c.spans[0].To <= v.Start {
		x.forget(c.spans[0].run)
		return true, x.remove(c.spans[0].run)
	}
	fits := func(bytes int64) bool { return x.source.CheckSpace(bytes) == nil }
	if group := pickMerge(c.spans, v, fits); group != nil {
		err := x.pool.merges.do(ctx, func() error { return x.merge(ctx, group, v) })
		if errors.Is(err, errChanged) {
			err = nil
		}
		return true, err
	}
	from, to, found := c.hole(v.Start)
	if !found {
		from, to, found = c.stalest(v)
	}
	if !found {
		return false, nil
	}
	return true, x.pool.builds.do(ctx, func() error { return x.build(ctx, from, to) })
}

// stale reports whether compaction may have removed records that a span lists.
func (s span) stale(v View) bool { return s.from < v.Clean && s.Generation != v.Generation }

// stalest returns the range of the stale span that was built first, so that frequent compaction starves none.
func (c *contents) stalest(v View) (from, to record.Offset, found bool) {
	var generation uint64
	for _, s := range c.spans {
		if s.stale(v) && (!found || s.Generation < generation) {
			from, to, generation, found = s.from, s.To, s.Generation, true
		}
	}
	return from, to, found
}

// build writes a run for the beginning of a range.
func (x *Index) build(ctx context.Context, from, to record.Offset) (err error) {
	v := x.source.View()
	if from = max(from, v.Start); from >= to {
		return nil
	}
	c := Chunk{Next: from, To: to, Limit: 2 * x.pool.flushEntries}
	if from < v.Local {
		err = x.source.ReadArchived(ctx, &c)
	} else {
		for err == nil && !c.Done() && c.Bytes < replayBytes {
			err = x.source.ReadLocal(ctx, &c)
		}
	}
	if err != nil {
		return err
	}
	r, err := x.writeEntries(footer{From: from, To: c.Next, Generation: v.Generation}, c.Entries)
	if err != nil {
		return err
	}
	return x.install(r)
}
