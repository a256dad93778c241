package keyindex

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sort"
	"sync"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Query asks for the offsets in [From, To) that have a hash.
type Query struct {
	Hash     uint64
	From, To record.Offset
	Backward bool // newest first
	Limit    int
}

// Skip takes [from, to) out of the query, together with all that comes before it in the query's order.
func (q *Query) Skip(from, to record.Offset) {
	if q.Backward {
		q.To = from
	} else {
		q.From = min(to, q.To)
	}
}

// Find returns the first offsets of a query: at most Limit, and none only if there are none.
func (x *Index) Find(ctx context.Context, q Query) (found []record.Offset, err error) {
	if q.From >= q.To {
		return nil, nil
	}
	if err := x.CatchUp(ctx, q.To); err != nil {
		return nil, err
	}
	for err = errChanged; errors.Is(err, errChanged); {
		err = x.pool.lookups.do(ctx, func() (err error) {
			found, err = x.find(x.snapshot(), q)
			return err
		})
	}
	return found, err
}

// find searches the runs and the memtable in the query's order, up to the first that has a match.
func (x *Index) find(c contents, q Query) (found []record.Offset, err error) {
	for i := 0; i <= len(c.spans) && q.From < q.To; i++ {
		n, part := i, q
		if q.Backward {
			n = len(c.spans) - i
		}
		from, to := c.mem.from, c.mem.next
		if n < len(c.spans) {
			from, to = c.spans[n].from, c.spans[n].To
		}
		switch part.From, part.To = max(from, q.From), min(to, q.To); {
		case part.From >= part.To:
			continue
		case q.Backward && part.To == q.To:
			q.To = part.From
		case !q.Backward && part.From == q.From:
			q.From = part.To
		default:
			return nil, ErrBuilding
		}
		if n == len(c.spans) {
			found = c.mem.find(part)
		} else if found, err = x.findInRun(c.spans[n].run, part); err != nil {
			return nil, x.readFailed(c.spans[n].run, err)
		}
		if len(found) > 0 {
			return found, nil
		}
	}
	if q.From < q.To {
		return nil, ErrBuilding
	}
	return nil, nil
}

// take adds matches, which ascend, to a result in the query's order.
func (q *Query) take(found []record.Offset, matches []Entry) []record.Offset {
	for i := range min(len(matches), q.Limit-len(found)) {
		if q.Backward {
			i = len(matches) - 1 - i
		}
		found = append(found, matches[i].Offset)
	}
	return found
}

// scanEntries is how many entries of a memtable are searched at a time.
const scanEntries = 1024

func (m *memtable) find(q Query) (found []record.Offset) {
	place := func(o record.Offset) int {
		return sort.Search(len(m.entries), func(i int) bool { return m.entries[i].Offset >= o })
	}
	var matches []Entry
	tag := le.AppendUint16(nil, uint16(q.Hash))
	for lo, hi := place(q.From), place(q.To); lo < hi && len(found) < q.Limit; {
		at, end := lo, hi
		if q.Backward {
			at = max(lo, hi-scanEntries)
			hi = at
		} else {
			end = min(hi, lo+scanEntries)
			lo = end
		}
		for matches = matches[:0]; ; at++ {
			skip := bytes.Index(m.tags[2*at:2*end], tag)
			if skip < 0 {
				break
			}
			if at += skip / 2; m.entries[at].Hash == q.Hash {
				matches = append(matches, m.entries[at])
			}
		}
		found = q.take(found, matches)
	}
	return found
}

var blockReaders = sync.Pool{New: func() any { return new(blockReader) }}

func (x *Index) findInRun(r *run, q Query) ([]record.Offset, error) {
	f, err := x.fs.Open(x.path(r))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	blocks := blockReaders.Get().(*blockReader)
	defer blockReaders.Put(blocks)
	blocks.run, blocks.src = r, f
	return blocks.find(q)
}

func (r *blockReader) find(q Query) (found []record.Offset, err error) {
	first, end := Entry{q.Hash, q.From}, Entry{q.Hash, q.To}
	target, step := first, 1
	if q.Backward {
		target, step = end, -1
	}
	n, err := r.locate(target)
	if err != nil {
		return nil, err
	}
	for ; 0 <= n && n < int(r.Blocks) && len(found) < q.Limit; n += step {
		block, err := r.read(n)
		if err != nil {
			return nil, err
		}
		lo, _ := slices.BinarySearchFunc(block, first, compare)
		hi, _ := slices.BinarySearchFunc(block, end, compare)
		found = q.take(found, block[lo:hi])
		if q.Backward && lo > 0 || !q.Backward && hi < len(block) {
			break
		}
	}
	return found, nil
}

// locate returns the last block that begins before an entry, or block 0.
func (r *blockReader) locate(e Entry) (int, error) {
	fence, _ := slices.BinarySearchFunc(r.fences, e, compare)
	lo, hi := max(fence-1, 0)*int(r.Stride), min(fence*int(r.Stride), int(r.Blocks))
	for hi-lo > 1 {
		mid := (lo + hi) / 2
		block, err := r.read(mid)
		if err != nil {
			return 0, err
		}
		if compare(block[0], e) < 0 {
			lo = mid
		} else {
			hi = mid
		}
	}
	return lo, nil
}
