package keyindex

import (
	"cmp"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	mergeRunsMax  = 16
	mergeBytesMax = 512 << 20
	// mergeGrowth is how many times larger than its largest input a merged run must be. Four similar runs qualify.
	mergeGrowth = 3.5
)

// pickMerge returns adjacent spans to merge, or one of which retention has removed more than half.
func pickMerge(spans []span, v View, fits func(bytes int64) bool) (group []span) {
	for i, first := range spans {
		var total, largest int64
		for n, s := range spans[i:min(i+mergeRunsMax, len(spans))] {
			total, largest = total+s.size(), max(largest, s.size())
			if s.stale(v) || n > 0 && (s.from != spans[i+n-1].To || total > mergeBytesMax) {
				break
			}
			trimmed := n == 0 && v.Start-first.From > first.To-v.Start
			if (trimmed || float64(total) >= mergeGrowth*float64(largest)) && fits(total) {
				group = spans[i : i+n+1]
			}
		}
		if group != nil {
			break
		}
	}
	return group
}

// cursor reads a run in order, without the entries below an offset.
type cursor struct {
	blockReader
	from record.Offset
	next int
	rest []Entry
}

// fill leaves rest empty only at the end of the run.
func (c *cursor) fill() (err error) {
	for ; err == nil && len(c.rest) == 0 && c.next < int(c.Blocks); c.next++ {
		if c.rest, err = c.read(c.next); c.from > c.From {
			c.rest = slices.DeleteFunc(c.rest, func(e Entry) bool { return e.Offset < c.from })
		}
	}
	return err
}

func (x *Index) merge(ctx context.Context, group []span, v View) error {
	var cursors []*cursor
	var bytes int64
	for _, s := range group {
		f, err := x.fs.Open(x.path(s.run))
		if err != nil {
			return x.readFailed(s.run, err)
		}
		defer f.Close()
		cursors = append(cursors, &cursor{blockReader: blockReader{run: s.run, src: f}, from: max(s.from, v.Start)})
		bytes += s.size()
	}
	f := footer{From: cursors[0].from, To: group[len(group)-1].To, Generation: v.Generation}
	r, err := x.write(f, bytes, func(w *writer) error { return x.mergeInto(ctx, w, cursors) })
	if err != nil {
		return err
	}
	return x.install(r)
}

// spaceCheckRounds is how many input blocks a merge reads between checks of the free space, which producers use too.
const spaceCheckRounds = 256

func (x *Index) mergeInto(ctx context.Context, w *writer, cursors []*cursor) error {
	for round := 1; ; round++ {
		for _, c := range cursors {
			if err := c.fill(); err != nil {
				return x.readFailed(c.run, err)
			}
		}
		cursors = slices.DeleteFunc(cursors, func(c *cursor) bool { return len(c.rest) == 0 })
		err := cmp.Or(w.err, ctx.Err())
		if err == nil && round%spaceCheckRounds == 0 {
			err = x.source.CheckSpace(spaceCheckRounds * blockBytes)
		}
		if err != nil || len(cursors) == 0 {
			return err
		}
		mergeBlocks(w, cursors)
	}
}

// mergeBlocks writes entries until a cursor needs its next block. Among equal hashes, the earlier cursor has the lower
// offsets.
func mergeBlocks(w *writer, cursors []*cursor) {
	var heads [mergeRunsMax]uint64 // the next hash of each cursor, then its number
	for i, c := range cursors {
		heads[i] = c.rest[0].Hash*mergeRunsMax + uint64(i)
	}
	for {
		i := slices.Min(heads[:len(cursors)]) % mergeRunsMax
		c := cursors[i]
		w.add(c.rest[0])
		if c.rest = c.rest[1:]; len(c.rest) == 0 {
			return
		}
		heads[i] = c.rest[0].Hash*mergeRunsMax + i
	}
}
