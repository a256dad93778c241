package keyindex

import (
	"context"
	"errors"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// postingsMax is how many offsets of a term a search holds at a time.
	postingsMax = 256
	// findsMax bounds the lookups for one clause. A search that needs more ends early.
	findsMax = 64
)

// termHash reduces a term, whose bits are uniform, to the width of a Hash.
func termHash(term uint64) uint64 { return term >> (64 - hashBits) }

// Search returns, in order, the offsets in [from, end) that are listed under all terms of at least one clause. end is
// below to if there are more than limit, if the search has taken too many lookups, or if the index ends earlier. With
// an end that is not above from, the result says nothing.
func (x *Index) Search(
	ctx context.Context, clauses [][]uint64, from, to record.Offset, limit int,
) (found []record.Offset, end record.Offset, err error) {
	if err := x.CatchUp(ctx, to); err != nil && !errors.Is(err, ErrBuilding) {
		return nil, from, err
	}
	end = min(to, x.snapshot().mem.next)
	for _, clause := range clauses {
		var matches []record.Offset
		matches, end, err = x.intersect(ctx, clause, from, end, limit)
		if err != nil {
			return nil, from, err
		}
		found = append(found, matches...)
		slices.Sort(found)
		found = slices.Compact(found)
		if len(found) > limit {
			end = min(end, found[limit])
		}
		n, _ := slices.BinarySearch(found, end)
		found = found[:n]
	}
	return found, end, nil
}

// postings has the next offsets of a term.
type postings struct {
	hash    uint64
	offsets []record.Offset
}

// intersect is Search for one clause. It is a leapfrog join: an offset is a match if no term's next offset is higher.
// The term that has last raised the offset is asked first, so a term that most records have is rarely looked up.
func (x *Index) intersect(
	ctx context.Context, clause []uint64, at, to record.Offset, limit int,
) (found []record.Offset, end record.Offset, err error) {
	terms := make([]*postings, len(clause))
	for i, term := range clause {
		terms[i] = &postings{hash: termHash(term)}
	}
	for agreeing, finds := 0, 0; at < to && len(found) < limit; {
		if agreeing == len(terms) {
			found = append(found, at)
			at, agreeing = at+1, 0
			continue
		}
		p := terms[agreeing]
		passed, _ := slices.BinarySearch(p.offsets, at)
		p.offsets = p.offsets[passed:]
		if len(p.offsets) == 0 {
			if finds == findsMax {
				break
			}
			finds++
			p.offsets, err = x.Find(ctx, Query{Hash: p.hash, From: at, To: to, Limit: postingsMax})
			if err != nil || len(p.offsets) == 0 {
				return found, to, err
			}
		}
		if p.offsets[0] > at {
			copy(terms[1:], terms[:agreeing])
			terms[0], at, agreeing = p, p.offsets[0], 0
		}
		agreeing++
	}
	return found, min(at, to), nil
}
