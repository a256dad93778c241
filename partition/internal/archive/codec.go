package archive

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/crc"
	"github.com/flotilla-log/flotilla/raftlog"
)

// The formats are in the README of package partition.
const (
	pagePreamble = "FLOTPAG\n\x01\x00"
	nameFormat   = "%020d-%020d-%d-%016x.%d"
	keyFileInfix = ".key-"
)

var errInvalid = errors.New("invalid catalog data")

// Name is the name in the store, relative to the partition's prefix.
func (e Entry) Name() string {
	return fmt.Sprintf(nameFormat, e.FirstIndex, e.LastIndex, e.Term, e.Nonce, e.Level)
}

// KeyFileName is the name of the object's key index file that begins at an offset.
func (e Entry) KeyFileName(from record.Offset) string {
	return fmt.Sprintf("%s%s%d", e.Name(), keyFileInfix, from)
}

func parseName(name string) (e Entry, ok bool) {
	_, err := fmt.Sscanf(name, nameFormat, &e.FirstIndex, &e.LastIndex, &e.Term, &e.Nonce, &e.Level)
	return e, err == nil && e.Name() == name
}

// codec encodes or decodes varints, so that one list of fields serves both.
type codec struct {
	b       []byte
	decodes bool
	bad     bool
}

func field[T ~int64 | ~uint64 | ~uint32 | ~uint8](c *codec, fields ...*T) {
	for _, f := range fields {
		if !c.decodes {
			c.b = binary.AppendVarint(c.b, int64(*f))
			continue
		}
		v, n := binary.Varint(c.b)
		*f, c.b = T(v), c.b[max(n, 0):]
		c.require(n > 0 && int64(*f) == v)
	}
}

func (c *codec) require(ok bool) { c.bad = c.bad || !ok }

func encode(b []byte, fields func(*codec)) []byte {
	c := codec{b: b}
	fields(&c)
	return c.b
}

func decode(b []byte, fields func(*codec)) error {
	c := codec{b: b, decodes: true}
	if fields(&c); c.bad || len(c.b) > 0 {
		return errInvalid
	}
	return nil
}

func (e *Entry) fields(c *codec) {
	var flags uint8
	if e.Condensed {
		flags = 1
	}
	field(c, &e.Level, &flags)
	field(c, &e.FirstIndex, &e.LastIndex)
	field(c, &e.PrevTerm, &e.LastTerm, &e.Term, &e.Nonce)
	field(c, &e.BaseOffset, &e.NextOffset, &e.FirstAborted)
	field(c, &e.MaxTimestamp, &e.Newest, &e.Position, &e.SegmentBytes, &e.Size)
	field(c, &e.Checksum)
	if c.decodes {
		e.Condensed = flags == 1
		c.require(flags <= 1 && e.Level <= levelMax && e.FirstIndex <= e.LastIndex && e.BaseOffset >= 0 &&
			e.BaseOffset <= e.NextOffset && e.Size > 0 && (e.Level == 0 || e.Size <= 64<<10))
	}
}

func (p *Point) fields(c *codec) {
	field(c, &p.Index)
	field(c, &p.Offset)
	field(c, &p.Position)
}

func entries(c *codec, list *[]Entry) {
	n := uint32(len(*list))
	if field(c, &n); c.decodes {
		c.require(n <= entriesMax)
		*list = make([]Entry, min(n, entriesMax))
	}
	for i := range *list {
		(*list)[i].fields(c)
	}
}

func (c *Catalog) fields(to *codec) {
	c.Start.fields(to)
	c.End.fields(to)
	field(to, &c.LocalStart)
	entries(to, &c.Entries)
	to.require(c.Used() && c.Start.Index <= c.End.Index && c.LocalStart <= c.End.Offset)
}

// Append encodes the entry.
func (e Entry) Append(b []byte) []byte { return encode(b, e.fields) }

// Decode is the inverse of Append.
func (e *Entry) Decode(b []byte) error { return decode(b, e.fields) }

// Append encodes the point.
func (p Point) Append(b []byte) []byte { return encode(b, p.fields) }

// Decode is the inverse of Append.
func (p *Point) Decode(b []byte) error { return decode(b, p.fields) }

// Append encodes a catalog that is in use.
func (c *Catalog) Append(b []byte) []byte { return encode(b, c.fields) }

// Decode is the inverse of Append.
func (c *Catalog) Decode(b []byte) error { return decode(b, c.fields) }

// newPage returns the entry and the content of a page.
func newPage(list []Entry, term, nonce uint64) (Entry, []byte) {
	b := encode([]byte(pagePreamble), func(c *codec) { entries(c, &list) })
	p := list[0]
	for _, e := range list[1:] {
		p.LastIndex, p.LastTerm, p.NextOffset = e.LastIndex, e.LastTerm, e.NextOffset
		p.MaxTimestamp, p.Newest = max(p.MaxTimestamp, e.MaxTimestamp), max(p.Newest, e.Newest)
		p.SegmentBytes += e.SegmentBytes
		if e.FirstAborted >= 0 && (p.FirstAborted < 0 || e.FirstAborted < p.FirstAborted) {
			p.FirstAborted = e.FirstAborted
		}
	}
	p.Level, p.Term, p.Nonce, p.Size, p.Checksum = p.Level+1, term, nonce, int64(len(b)), crc.Sum(b)
	return p, b
}

func decodePage(b []byte, page Entry) (list []Entry, err error) {
	body, ok := bytes.CutPrefix(b, []byte(pagePreamble))
	if !ok || crc.Sum(b) != page.Checksum {
		return nil, raftlog.ErrCorruptObject
	}
	err = decode(body, func(c *codec) {
		entries(c, &list)
		c.require(len(list) == PageEntries)
		for _, e := range list {
			c.require(e.Level+1 == page.Level)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", raftlog.ErrCorruptObject, err)
	}
	return list, nil
}
