package cursor

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Until returns a copy of the cursor for a log that ends at an offset.
func (c Cursor) Until(end record.Offset) Cursor {
	out := Cursor{Acked: c.Acked.Within(Range{0, end}), Data: c.Data}
	for _, p := range c.Pages {
		if p.From >= end {
			break
		}
		if p.To > end {
			p.To, p.Count = end, min(p.Count, int64(end-p.From))
			p.Except = p.Except.Within(p.Range)
		}
		out.Pages = append(out.Pages, p)
	}
	return out
}

// End returns the offset after the last one that the cursor is about.
func (c Cursor) End() (end record.Offset) {
	if n := len(c.Acked); n > 0 {
		end = c.Acked[n-1].To
	}
	if n := len(c.Pages); n > 0 {
		end = max(end, c.Pages[n-1].To)
	}
	return end
}

// Marshal returns the form in which a mirror copies a cursor.
func (c Cursor) Marshal() []byte {
	return wire.PutList(wire.PutBytes(putSet(nil, c.Acked), c.Data), c.Pages, putPage)
}

// Unmarshal is the inverse of Marshal.
func Unmarshal(b []byte) (Cursor, error) {
	r := wire.NewReader(b)
	c := Cursor{Acked: decodeSet(&r), Data: r.Bytes(), Pages: decodePages(&r)}
	if slices.ContainsFunc(c.Pages, func(p Page) bool { return p.Count == 0 }) {
		r.Fail("empty page")
	}
	return c, r.End()
}

// Events returns the events that create or replace a cursor.
func (c Cursor) Events(name string) []Event {
	events := []Event{{Put, name, Cursor{Acked: c.Acked, Data: c.Data}}}
	if len(c.Pages) > 0 {
		events = append(events, Event{SetPages, name, Cursor{Acked: c.Acked, Pages: c.Pages}})
	}
	return events
}

// Copied reports whether a cursor has had a MarkCopied.
func (m *Machine) Copied(name string) (copied bool) {
	m.Peek(func(s *state) { copied = s.copied[name] })
	return copied
}

// Each calls visit with each cursor. visit must neither keep nor change it, nor call the machine.
func (m *Machine) Each(visit func(name string, c Cursor, copied bool)) error {
	return m.Read(func(s *state) error {
		for name, c := range s.cursors {
			visit(name, c, s.copied[name])
		}
		return nil
	})
}

// CursorUntil returns Until of a cursor, if it exists.
func (m *Machine) CursorUntil(name string, end record.Offset) (c Cursor, exists bool) {
	m.Peek(func(s *state) {
		c, exists = s.cursors[name]
		c = c.Until(end)
	})
	return c, exists
}
