package archive

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Reader reads a catalog with its pages.
type Reader struct {
	Catalog
	// Load returns the content of a page.
	Load func(page Entry) ([]byte, error)
}

// All yields the wanted objects and pages, oldest first. A page comes before its entries, and is not loaded unless it
// is wanted. An error ends the sequence.
func (r Reader) All(wanted func(Entry) bool) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) { r.walk(r.Entries, nil, wanted, yield) }
}

// Objects is All without the pages. order, if not nil, sorts the entries of each page.
func (r Reader) Objects(order func(a, b Entry) int, wanted func(Entry) bool) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		r.walk(r.Entries, order, wanted, func(e Entry, err error) bool { return e.Level > 0 || yield(e, err) })
	}
}

// NewestFirst is an order for Objects.
func NewestFirst(a, b Entry) int { return cmp.Compare(b.MaxTimestamp, a.MaxTimestamp) }

func (r Reader) walk(
	list []Entry, order func(a, b Entry) int, wanted func(Entry) bool, yield func(Entry, error) bool,
) bool {
	if order != nil {
		list = slices.SortedStableFunc(slices.Values(list), order)
	}
	for _, e := range list {
		if e.LastIndex <= r.Start.Index || !wanted(e) {
			continue
		}
		if !yield(e, nil) {
			return false
		}
		if e.Level == 0 {
			continue
		}
		below, err := r.page(e)
		if err != nil {
			yield(Entry{}, fmt.Errorf("catalog page %s: %w", e.Name(), err))
			return false
		}
		if !r.walk(below, order, wanted, yield) {
			return false
		}
	}
	return true
}

func (r Reader) page(e Entry) ([]Entry, error) {
	b, err := r.Load(e)
	if err != nil {
		return nil, err
	}
	return decodePage(b, e)
}

// Skip returns the point after the oldest objects for which gone is true. gone may be true for a page only if it is
// for all objects below. The point is valid after an error too.
func (r Reader) Skip(gone func(Entry) bool) (Point, error) {
	at := r.Start
	stays := func(e Entry) bool {
		if !gone(e) {
			return true
		}
		at = e.End()
		return false
	}
	for _, err := range r.Objects(nil, stays) {
		return at, err
	}
	return at, nil
}

// Garbage reports whether a name is neither in the catalog nor can ever enter it. The catalog is that of the leader of
// term, after its barrier. The answer stays true if the catalog is old or the leader was deposed. Names of another
// form are not garbage. A key index file is garbage if its object is.
func (r Reader) Garbage(name string, term uint64) (bool, error) {
	name, _, _ = strings.Cut(name, keyFileInfix)
	o, ok := parseName(name)
	if !ok || o.Term > term || o.Term == term && !r.passed(o) {
		return false, nil
	}
	covers := func(e Entry) bool {
		return e.Level >= o.Level && e.FirstIndex <= o.FirstIndex && o.LastIndex <= e.LastIndex
	}
	for e, err := range r.All(covers) {
		if err != nil {
			return false, err
		}
		if e.Level == o.Level {
			return e.Name() != name, nil
		}
	}
	return true, nil
}

// UploadedBefore reports whether a name is that of an object, or of its key index file, from a term before term.
func UploadedBefore(name string, term uint64) bool {
	name, _, _ = strings.Cut(name, keyFileInfix)
	o, ok := parseName(name)
	return ok && o.Term < term
}

// passed reports whether the catalog has gone beyond the place where Archive could accept o.
func (c *Catalog) passed(o Entry) bool {
	return o.LastIndex <= c.Start.Index ||
		slices.ContainsFunc(c.Entries, func(e Entry) bool { return e.Level >= o.Level && e.LastIndex >= o.FirstIndex })
}
