package cursor

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A command is a list of events. A checkpoint is the command that builds the state from nothing.
//
//	byte     0xB0 | version (1)
//	uvarint  number of events; each:
//	  byte     kind
//	  string   name
//	  uvarint  number of ranges; each: uvarint distance from the previous one, uvarint length
//	  bytes    data
const header = 0xB1

// Kind is the type of an event.
type Kind byte

// The kinds of events. All are idempotent.
const (
	Put           Kind = iota + 1 // creates or replaces a cursor
	Acknowledge                   // adds to Acked, if the cursor exists
	SetProperties                 // replaces Data, if the cursor exists
	Delete
	SetProducers // replaces the producers' state by Data
)

// Event is a change of the state.
type Event struct {
	Kind Kind
	Name string
	Cursor
}

// Encode returns the command for events.
func Encode(events ...Event) []byte {
	return wire.PutList([]byte{header}, events, func(b []byte, e Event) []byte {
		b = wire.PutUint(wire.PutString(append(b, byte(e.Kind)), e.Name), uint64(len(e.Acked)))
		var at record.Offset
		for _, r := range e.Acked {
			b, at = wire.PutUint(wire.PutUint(b, uint64(r.From-at)), uint64(r.To-r.From)), r.To
		}
		return wire.PutBytes(b, e.Data)
	})
}

func decode(b []byte) ([]Event, error) {
	r := wire.NewReader(b)
	if first := r.Byte(); first > header {
		return nil, fmt.Errorf("%w: Pulsar cursors, format %#x", wire.ErrNewerFormat, first)
	} else if first != header {
		r.Fail("not a command of Pulsar cursors")
	}
	events := wire.List(&r, 4, func() Event {
		kind := Kind(r.Byte())
		if kind < Put || kind > SetProducers {
			r.FailWith(fmt.Errorf("%w: Pulsar cursors, event kind %d", wire.ErrNewerFormat, kind))
		}
		return Event{kind, r.Str(), Cursor{decodeSet(&r), r.Bytes()}}
	})
	return events, r.End()
}

func decodeSet(r *wire.Reader) Set {
	var at record.Offset
	return wire.List(r, 2, func() Range {
		from := at + record.Offset(r.Uint())
		to := from + record.Offset(r.Uint())
		if from < at || from == at && at > 0 || to <= from {
			r.Fail("ranges out of order")
		}
		at = to
		return Range{from, to}
	})
}
