// Package cursor is the replicated state of a partition's Pulsar subscriptions: the offsets that each has
// acknowledged. The leader enforces all limits before it proposes.
package cursor

import (
	"maps"
	"math"
	"slices"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/internal/replicated"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Cursor is the stored part of a subscription.
type Cursor struct {
	Acked Set
	Data  []byte // its properties, as a JSON object; never changed in place
	Pages Pages
}

// First returns an offset before which everything is acknowledged.
func (c Cursor) First() record.Offset {
	if len(c.Pages) > 0 {
		return min(c.Acked.Missing(0), c.Pages[0].From)
	}
	return c.Acked.Missing(0)
}

// state is the cursors of one partition, and the deduplication state of its producers.
type state struct {
	cursors   map[string]Cursor // nil until the first Put, because most partitions never have a cursor
	producers []byte
	copied    map[string]bool // the cursors that have had a MarkCopied

	transactions transactions

	ranges, pagesSize, cursorBytes int64 // derived from cursors
}

// These are estimates of heap bytes. They include the copy that a leader keeps, since any replica may come to lead.
const (
	cursorCharge = 1024
	rangeCharge  = 48
	pageCharge   = 128
	// producersFactor multiplies the encoded state of producers, which the leader also keeps in a map.
	producersFactor = 12
)

// PositionBytes estimates the memory of so many acknowledged ranges, and of pages with that Pages.Size.
func PositionBytes(ranges, pagesSize int64) int64 { return ranges*rangeCharge + pagesSize*pageCharge }

// bytes estimates the memory of the state.
func (s *state) bytes() int64 {
	return s.cursorBytes + PositionBytes(s.ranges, s.pagesSize) + s.transactions.bytes() +
		producersFactor*int64(len(s.producers))
}

// bytesOf estimates the memory of a cursor without its ranges and pages. It is 0 if there is no such cursor.
func (s *state) bytesOf(name string) int64 {
	c, exists := s.cursors[name]
	if !exists {
		return 0
	}
	return cursorCharge + 2*int64(len(name)+len(c.Data))
}

func (s *state) apply(events []Event) any {
	for _, e := range events {
		s.step(e)
		s.stepTransactions(e)
	}
	return nil
}

func (s *state) step(e Event) {
	c, exists := s.cursors[e.Name]
	before, bytesBefore := len(c.Acked), s.bytesOf(e.Name)
	switch {
	case e.Kind == SetProducers:
		s.producers = e.Data
	case e.Kind == Put:
		if s.cursors == nil {
			s.cursors = map[string]Cursor{}
		}
		s.pagesSize -= c.Pages.Size()
		s.cursors[e.Name] = e.Cursor
	case !exists:
	case e.Kind == Acknowledge:
		c.Acked.AddAll(e.Acked)
		s.cursors[e.Name] = c
	case e.Kind == SetProperties:
		s.cursors[e.Name] = Cursor{c.Acked, e.Data, c.Pages}
	case e.Kind == SetPages:
		for _, p := range e.Pages {
			span := SpanOf(p.From)
			c.Acked.Replace(span, e.Acked.Within(span))
			s.pagesSize += c.Pages.Put(p)
		}
		s.cursors[e.Name] = c
	case e.Kind == MarkCopied:
		if s.copied == nil {
			s.copied = map[string]bool{}
		}
		s.copied[e.Name] = true
	case e.Kind == Delete:
		delete(s.copied, e.Name)
		s.pagesSize -= c.Pages.Size()
		delete(s.cursors, e.Name)
	}
	s.ranges += int64(len(s.cursors[e.Name].Acked) - before)
	s.cursorBytes += s.bytesOf(e.Name) - bytesBefore
}

// encode returns no bytes for an empty state.
func (s *state) encode() []byte {
	if len(s.cursors)+len(s.producers) == 0 {
		return nil
	}
	events := []Event{{Kind: SetProducers, Cursor: Cursor{Data: s.producers}}}
	for _, name := range slices.Sorted(maps.Keys(s.cursors)) {
		events = append(events, s.cursors[name].Events(name)...)
		if s.copied[name] {
			events = append(events, Event{Kind: MarkCopied, Name: name})
		}
	}
	return Encode(append(events, s.transactions.events()...)...)
}

func parseState(checkpoint []byte) (*state, error) {
	events, err := decode(checkpoint)
	if err != nil {
		return nil, err
	}
	s := &state{}
	s.apply(events)
	return s, nil
}

var definition = &replicated.Definition[state, []Event]{
	Name:   "the state of Pulsar cursors",
	New:    func() *state { return &state{} },
	Parse:  decode,
	Step:   (*state).apply,
	Encode: (*state).encode,
	Decode: parseState,
}

// Machine is a partition.Holder. Its Apply returns nil, or an error for a command that it cannot read.
type Machine struct {
	*replicated.Machine[state, []Event]
	// These are copies from the state, so that an acknowledgement at the leader does not wait for Apply.
	ranges, pagesSize atomic.Int64

	charge  func(bytes int64)
	charged int64 // the lock of the state guards it
}

// NewMachine returns a machine without cursors.
func NewMachine() *Machine {
	m := &Machine{charge: func(int64) {}}
	m.Machine = replicated.New(definition, func(s *state) {
		m.ranges.Store(s.ranges)
		m.pagesSize.Store(s.pagesSize)
		m.charge(s.bytes() - m.charged)
		m.charged = s.bytes()
	})
	return m
}

// OnGrowth has charge called with each change of the state's estimated bytes. It must be called before the machine
// runs.
func (m *Machine) OnGrowth(charge func(bytes int64)) { m.charge = charge }

// Held returns the first offset that a cursor has not acknowledged. A stopped machine holds everything.
func (m *Machine) Held() (first record.Offset, held bool) {
	first = math.MaxInt64
	err := m.Read(func(s *state) error {
		for _, c := range s.cursors {
			first = min(first, c.First())
		}
		held = len(s.cursors) > 0
		return nil
	})
	if err != nil {
		return 0, true
	}
	return first, held
}

// Cursors returns a copy of the cursors.
func (m *Machine) Cursors() map[string]Cursor {
	out := map[string]Cursor{}
	m.Peek(func(s *state) {
		for name, c := range s.cursors {
			out[name] = Cursor{slices.Clone(c.Acked), c.Data, slices.Clone(c.Pages)}
		}
	})
	return out
}

// EachBacklog calls visit with the number of offsets between start and end that each cursor has not acknowledged, and
// with the first of them. visit must not call the machine.
func (m *Machine) EachBacklog(
	start, end record.Offset, skipped record.Gaps, visit func(name string, backlog int64, first record.Offset),
) {
	m.Peek(func(s *state) {
		for name, c := range s.cursors {
			missing := c.Acked.CountMissing(Range{From: start, To: end}, skipped)
			visit(name, missing+c.Pages.From(start).Count(), max(c.First(), start))
		}
	})
}

// Producers returns the data of the last SetProducers.
func (m *Machine) Producers() (data []byte) {
	m.Peek(func(s *state) { data = s.producers })
	return data
}

// Ranges counts the ranges of all cursors.
func (m *Machine) Ranges() int64 { return m.ranges.Load() }

// PagesSize adds up Pages.Size of all cursors.
func (m *Machine) PagesSize() int64 { return m.pagesSize.Load() }
