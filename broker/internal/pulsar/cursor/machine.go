// Package cursor is the replicated state of a partition's Pulsar subscriptions: the offsets that each has
// acknowledged. The leader enforces all limits before it proposes.
package cursor

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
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

// Machine is a partition.Holder. The zero value is empty. A command of a later release stops it for good.
type Machine struct {
	ranges, pagesSize atomic.Int64

	mu        sync.RWMutex
	cursors   map[string]Cursor
	producers []byte
	failed    error
}

// Apply returns nil, or an error for a command that it cannot read.
func (m *Machine) Apply(cmd []byte, _ time.Time, _ raftlog.Index) any {
	events, err := decode(cmd)
	m.mu.Lock()
	defer m.mu.Unlock()
	if errors.Is(err, wire.ErrNewerFormat) {
		m.failed = err
	}
	if err := cmp.Or(m.failed, err); err != nil {
		return err
	}
	for _, e := range events {
		m.step(e)
	}
	return nil
}

func (m *Machine) step(e Event) {
	c, exists := m.cursors[e.Name]
	before := len(c.Acked)
	switch {
	case e.Kind == SetProducers:
		m.producers = e.Data
	case e.Kind == Put:
		if m.cursors == nil {
			m.cursors = map[string]Cursor{}
		}
		m.pagesSize.Add(-c.Pages.Size())
		m.cursors[e.Name] = e.Cursor
	case !exists:
	case e.Kind == Acknowledge:
		for _, r := range e.Acked {
			c.Acked.Add(r)
		}
		m.cursors[e.Name] = c
	case e.Kind == SetProperties:
		m.cursors[e.Name] = Cursor{c.Acked, e.Data, c.Pages}
	case e.Kind == SetPages:
		for _, p := range e.Pages {
			span := SpanOf(p.From)
			c.Acked.Replace(span, e.Acked.Within(span))
			m.pagesSize.Add(c.Pages.Put(p))
		}
		m.cursors[e.Name] = c
	case e.Kind == Delete:
		m.pagesSize.Add(-c.Pages.Size())
		delete(m.cursors, e.Name)
	}
	m.ranges.Add(int64(len(m.cursors[e.Name].Acked) - before))
}

// Checkpoint returns no bytes for an empty state.
func (m *Machine) Checkpoint() ([]byte, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.failed != nil || len(m.cursors)+len(m.producers) == 0 {
		return nil, m.failed
	}
	events := []Event{{Kind: SetProducers, Cursor: Cursor{Data: m.producers}}}
	for _, name := range slices.Sorted(maps.Keys(m.cursors)) {
		c := m.cursors[name]
		events = append(events, Event{Put, name, c})
		if len(c.Pages) > 0 {
			events = append(events, Event{SetPages, name, Cursor{Acked: c.Acked, Pages: c.Pages}})
		}
	}
	return Encode(events...), nil
}

// Restore replaces the state. After an error nothing has changed.
func (m *Machine) Restore(b []byte) (err error) {
	var events []Event
	if len(b) > 0 {
		if events, err = decode(b); err != nil {
			return fmt.Errorf("checkpoint of Pulsar cursors: %w", err)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cursors, m.producers, m.failed = nil, nil, nil
	m.ranges.Store(0)
	m.pagesSize.Store(0)
	for _, e := range events {
		m.step(e)
	}
	return nil
}

// Held returns the first offset that a cursor has not acknowledged. A stopped machine holds everything.
func (m *Machine) Held() (record.Offset, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.failed != nil {
		return 0, true
	}
	first := record.Offset(math.MaxInt64)
	for _, c := range m.cursors {
		first = min(first, c.First())
	}
	return first, len(m.cursors) > 0
}

// Err returns why the machine has stopped, or nil.
func (m *Machine) Err() error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.failed
}

// Cursors returns a copy of the cursors.
func (m *Machine) Cursors() map[string]Cursor {
	m.mu.RLock()
	defer m.mu.RUnlock()
	out := make(map[string]Cursor, len(m.cursors))
	for name, c := range m.cursors {
		out[name] = Cursor{slices.Clone(c.Acked), c.Data, slices.Clone(c.Pages)}
	}
	return out
}

// Producers returns the data of the last SetProducers.
func (m *Machine) Producers() []byte {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.producers
}

// Ranges counts the ranges of all cursors.
func (m *Machine) Ranges() int64 { return m.ranges.Load() }

// PagesSize adds up Pages.Size of all cursors.
func (m *Machine) PagesSize() int64 { return m.pagesSize.Load() }
