package keyindex

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-log/flotilla/proto/record"
)

// termLog lists each record under the remainders of its offset by some divisors.
type termLog struct{ *fakeLog }

type remainder struct{ of, is record.Offset }

var divisors = []record.Offset{1, 2, 7, 101, 499}

func (r remainder) term() uint64 { return xxhash.Sum64(fmt.Append(nil, r.of, r.is)) }

func (l termLog) ReadLocal(_ context.Context, c *Chunk) error {
	c.Terms = func(terms []uint64, r *record.Record) []uint64 {
		for _, d := range divisors {
			terms = append(terms, remainder{d, r.Offset % d}.term())
		}
		return terms
	}
	for end := c.Next + 200; !c.Done() && c.Next < end; {
		if err := c.addRecord(&record.Record{Offset: c.Next}); err != nil {
			return err
		}
	}
	return nil
}

func newTermLog(t *testing.T, end record.Offset) termLog {
	l := termLog{newFakeLog(t, NewPool(256<<10))}
	l.source, l.view.End = l, end
	return l
}

func TestSearchFindsExactlyTheMatches(t *testing.T) {
	l := newTermLog(t, 20_000)
	l.settle()
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 0))
		wanted, clauses := make([][]remainder, 1+rng.IntN(3)), [][]uint64(nil)
		for i := range wanted {
			var terms []uint64
			for range 1 + rng.IntN(3) {
				d := divisors[rng.IntN(len(divisors))]
				r := remainder{d, record.Offset(rng.IntN(int(d)))}
				wanted[i], terms = append(wanted[i], r), append(terms, r.term())
			}
			clauses = append(clauses, terms)
		}
		from, to, limit := record.Offset(rng.IntN(10_000)), l.view.End-record.Offset(rng.IntN(10_000)), 50+rng.IntN(500)
		var got, want []record.Offset
		for o := from; o < to; o++ {
			lacks := func(r remainder) bool { return o%r.of != r.is }
			if slices.ContainsFunc(wanted, func(all []remainder) bool { return !slices.ContainsFunc(all, lacks) }) {
				want = append(want, o)
			}
		}
		for from < to {
			found, end, err := l.Search(t.Context(), clauses, from, to, limit)
			if err != nil || end <= from || len(found) > limit {
				t.Fatalf("seed %d: %d offsets in [%d, %d): %v", seed, len(found), from, end, err)
			}
			got, from = append(got, found...), end
		}
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d: %v has %d offsets, want %d", seed, wanted, len(got), len(want))
		}
	}
}

func TestSearchEndsWhereTheIndexDoes(t *testing.T) {
	l := newTermLog(t, 100_000)
	absent := [][]uint64{{remainder{2, 2}.term()}}
	if _, end, err := l.Search(t.Context(), absent, 0, l.view.End, 10); end != 0 || err != nil {
		t.Fatalf("an index that is not loaded has answered up to %d: %v", end, err)
	}
	if _, err := l.Update(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, end, err := l.Search(t.Context(), absent, 0, l.view.End, 10)
	if covered := l.Status().Next; end != covered || covered == l.view.End || err != nil {
		t.Errorf("an index up to %d has answered up to %d: %v", covered, end, err)
	}
}
