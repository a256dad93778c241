// Package archive is the catalog of a partition's objects in the object store. The catalog is replicated state, so its
// changes are deterministic and do no I/O. Old entries move to pages in the store, which form a tree: the state grows
// with the logarithm of the number of objects.
package archive

import (
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

const (
	// PageEntries is the number of entries in a page.
	PageEntries = 32
	// entriesMax bounds the entries in the state. It leaves room for levelMax levels.
	entriesMax = 512
	levelMax   = 12
)

// Entry describes an object or a page. In a page's entry, Size and Checksum are the page's own, and the other fields
// summarise the objects below it.
type Entry struct {
	raftlog.ObjectInfo
	Level    uint8  // 0 for an object; a page has entries of the level below
	Term     uint64 // of the leader that uploaded it
	Nonce    uint64 // makes the name unique
	Newest   int64  // the time that retention goes by, Unix ms
	Position int64  // the sum of SegmentBytes of all earlier objects
}

// Point is a place between two objects.
type Point struct {
	Index    raftlog.Index // of the last entry before it
	Offset   record.Offset // of the first record after it
	Position int64
}

// End is the point after the entry.
func (e Entry) End() Point { return Point{e.LastIndex, e.NextOffset, e.Position + e.SegmentBytes} }

// Catalog lists the objects from Start to End. Changes never write to Entries, so a copy is a snapshot.
type Catalog struct {
	Start, End Point
	LocalStart record.Offset // replicas may delete the segments below it
	Entries    []Entry       // oldest first; levels never increase
}

// Used reports whether anything was ever archived.
func (c *Catalog) Used() bool { return c.End.Index > 0 }

// Archive adds an object or a page, and reports whether it was accepted. term is that of the command's log entry.
// Requiring it to be the uploader's makes the unlisted objects of earlier terms safe to delete.
func (c *Catalog) Archive(e Entry, term uint64, logStart, next record.Offset) bool {
	switch {
	case e.Term != term:
		return false
	case e.Level > 0:
		return c.fold(e)
	case !c.continuedBy(e, logStart) || e.NextOffset > next || len(c.Entries) >= entriesMax:
		return false
	}
	c.Entries, c.End = append(slices.Clip(c.Entries), e), e.End()
	return true
}

// continuedBy reports whether an object has exactly the next records. Log entries without records may be skipped.
func (c *Catalog) continuedBy(e Entry, logStart record.Offset) bool {
	switch {
	case e.FirstIndex <= c.End.Index || e.NextOffset <= c.End.Offset || e.Position != c.End.Position:
		return false
	case e.BaseOffset < c.End.Offset: // a gap of compaction cannot be split, and has no records
		return e.Condensed
	}
	return e.BaseOffset <= max(c.End.Offset, logStart)
}

// fold replaces the entries that are due by their page.
func (c *Catalog) fold(page Entry) bool {
	i := c.due()
	if i < 0 {
		return false
	}
	if want, _ := newPage(c.Entries[i:i+PageEntries], page.Term, page.Nonce); want != page {
		return false
	}
	c.Entries = slices.Concat(c.Entries[:i], []Entry{page}, c.Entries[i+PageEntries:])
	return true
}

// due returns the first entry of the highest level that has more than PageEntries entries, or -1.
func (c *Catalog) due() int {
	for i := 0; i+PageEntries < len(c.Entries); i++ {
		if c.Entries[i].Level == c.Entries[i+PageEntries].Level {
			return i
		}
	}
	return -1
}

// NextPage returns the page that should be uploaded and archived next. Its content is nil if none is due.
func (c *Catalog) NextPage(term, nonce uint64) (Entry, []byte) {
	i := c.due()
	if i < 0 {
		return Entry{}, nil
	}
	return newPage(c.Entries[i:i+PageEntries], term, nonce)
}

// Evict moves the local start forward, but never past what is archived. It reports whether it moved.
func (c *Catalog) Evict(to record.Offset) bool {
	was := c.LocalStart
	c.LocalStart = max(was, min(to, c.End.Offset))
	return c.LocalStart > was
}

// Forget drops the objects before a point that the log start has passed.
func (c *Catalog) Forget(to Point, logStart record.Offset) bool {
	if to.Offset > logStart || to.Index <= c.Start.Index || to.Index > c.End.Index {
		return false
	}
	c.Start = to
	c.Entries = slices.DeleteFunc(slices.Clone(c.Entries), func(e Entry) bool { return e.LastIndex <= to.Index })
	return true
}
