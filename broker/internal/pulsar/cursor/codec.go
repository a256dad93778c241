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
//	  uvarint  only with SetPages, the number of pages; each: uvarint first offset, length, due time, count; ranges
const header = 0xB1

// Kind is the type of an event.
type Kind byte

// The kinds of events. All are idempotent.
const (
	Put           Kind = iota + 1 // creates or replaces a cursor, without pages
	Acknowledge                   // adds to Acked, if the cursor exists
	SetProperties                 // replaces Data, if the cursor exists
	Delete
	SetProducers // replaces the producers' state by Data
	// SetPages replaces the pages, and all of Acked in their spans, if the cursor exists. It needs feature.PulsarDelays.
	SetPages
	// MarkCopied notes that a cursor also exists in the other cluster of a mirror. It needs feature.MirroredState.
	MarkCopied
	// Prepare adds Acked to a transaction, if the cursor exists. It needs feature.PulsarTransactions, as does Resolve.
	Prepare
	Resolve // commits or aborts a transaction for all cursors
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
		b = wire.PutBytes(putSet(wire.PutString(append(b, byte(e.Kind)), e.Name), e.Acked), e.Data)
		if e.Kind == SetPages {
			b = wire.PutList(b, e.Pages, putPage)
		}
		return b
	})
}

func putSet(b []byte, s Set) []byte {
	b = wire.PutUint(b, uint64(len(s)))
	var at record.Offset
	for _, r := range s {
		b, at = wire.PutUint(wire.PutUint(b, uint64(r.From-at)), uint64(r.To-r.From)), r.To
	}
	return b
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
		if kind < Put || kind > Resolve {
			r.FailWith(fmt.Errorf("%w: Pulsar cursors, event kind %d", wire.ErrNewerFormat, kind))
		}
		e := Event{kind, r.Str(), Cursor{Acked: decodeSet(&r), Data: r.Bytes()}}
		if kind == SetPages {
			e.Pages = decodePages(&r)
		}
		if err := e.checkData(); err != nil {
			r.FailWith(err)
		}
		return e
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
