package cursor

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// pageOffsets is the length of a span. It is part of the stored format.
const pageOffsets = 4096

// SpanOf returns the fixed part of the log that an offset lies in. A cursor has at most one page in each span.
func SpanOf(o record.Offset) Range {
	from := o - o%pageOffsets
	return Range{from, from + pageOffsets}
}

// Page stands for scheduled messages that wait in the log: the entries of one message in Range that are due at DueMs or
// later, without those in Except. They are unacknowledged, but Cursor.Acked covers them, so that they cost no ranges.
type Page struct {
	Range
	DueMs int64
	// Count includes messages that were removed from the log since the page was written. A page with 0 does not exist.
	Count  int64
	Except Set // never changed in place
}

// Holds reports whether the page stands for the message with this offset and due time.
func (p Page) Holds(o record.Offset, dueMs int64) bool {
	return p.From <= o && o < p.To && dueMs >= p.DueMs && p.Except.Missing(o) == o
}

// Size is what a page counts toward limits.
func (p Page) Size() int64 { return min(p.Count, 1) + int64(len(p.Except)) }

// Pages ascend by offset.
type Pages []Page

func (ps Pages) search(o record.Offset) (int, bool) {
	return slices.BinarySearchFunc(ps, o/pageOffsets,
		func(p Page, span record.Offset) int { return cmp.Compare(p.From/pageOffsets, span) })
}

// From returns the pages in the span of o and in later ones.
func (ps Pages) From(o record.Offset) Pages {
	i, _ := ps.search(o)
	return ps[i:]
}

// At returns the page in the span of o, or an empty one at o.
func (ps Pages) At(o record.Offset) Page {
	if i, found := ps.search(o); found {
		return ps[i]
	}
	return Page{Range: Range{o, o}}
}

// Put replaces the page in the span of p, and returns the change in Size.
func (ps *Pages) Put(p Page) (grown int64) {
	if p.Count == 0 {
		p.Except = nil
	}
	grown = p.Size() - ps.At(p.From).Size()
	before := len(*ps)
	switch i, found := ps.search(p.From); {
	case p.Count > 0 && found:
		(*ps)[i] = p
	case p.Count > 0:
		*ps = slices.Insert(*ps, i, p)
	case found && i == 0: // the usual removal needs no copy
		*ps = (*ps)[1:]
	case found:
		*ps = slices.Delete(*ps, i, i+1)
	}
	shrink(ps, before)
	return grown
}

// Size adds up the sizes of the pages.
func (ps Pages) Size() (size int64) {
	for _, p := range ps {
		size += p.Size()
	}
	return size
}

// Count adds up the messages of the pages.
func (ps Pages) Count() (count int64) {
	for _, p := range ps {
		count += p.Count
	}
	return count
}

func putPage(b []byte, p Page) []byte {
	for _, n := range []int64{int64(p.From), int64(p.To - p.From), p.DueMs, p.Count} {
		b = wire.PutUint(b, uint64(n))
	}
	return putSet(b, p.Except)
}

func decodePages(r *wire.Reader) Pages {
	var end record.Offset // of the previous span
	return wire.List(r, 5, func() Page {
		from := record.Offset(r.Uint())
		p := Page{Range{from, from + record.Offset(r.Uint())}, int64(r.Uint()), int64(r.Uint()), decodeSet(r)}
		if p.From < end || p.To < p.From || p.To > SpanOf(from).To {
			r.Fail("pages out of order")
		}
		if p.Count < 0 || p.Count > int64(p.To-p.From) {
			r.Fail("a page has more messages than offsets")
		}
		end = SpanOf(from).To
		return p
	})
}
