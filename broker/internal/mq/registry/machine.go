package registry

import (
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/replicated"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// maxHistoryBytes limits the recent changes that a replica keeps. A follower that is further behind gets a snapshot.
const maxHistoryBytes = 1 << 20

var definition = &replicated.Definition[state, []Command]{
	Name:   "the routing registry",
	New:    newState,
	Parse:  parseCommands,
	Step:   func(s *state, commands []Command) any { return s.apply(commands) },
	Encode: (*state).encode,
	Decode: parseState,
}

// Machine is the registry's replicated state machine. Its Apply returns a result for each command, or an error.
type Machine struct {
	*replicated.Machine[state, []Command]
	changed wake.Notifier
}

func newMachine() *Machine {
	m := &Machine{}
	m.Machine = replicated.New(definition, func(*state) { m.changed.Notify() })
	return m
}

// history has the encoded changes of the latest versions. A checkpoint does not include it.
type history struct {
	versions [][]byte
	bytes    int
}

func (h *history) add(changes []byte) {
	h.versions = append(h.versions, changes)
	h.bytes += len(changes)
	for h.bytes > maxHistoryBytes {
		h.bytes -= len(h.versions[0])
		h.versions[0] = nil
		h.versions = h.versions[1:]
	}
}

// apply applies the commands of one log entry.
func (s *state) apply(commands []Command) []result {
	results := make([]result, len(commands))
	for i, c := range commands {
		var changes []byte
		results[i], changes = s.step(c)
		if changes != nil {
			s.history.add(changes)
		}
	}
	return results
}

func (m *Machine) version() (version uint64) {
	m.Peek(func(s *state) { version = s.version })
	return version
}

// since returns the changes after a version.
func (m *Machine) since(version uint64) (u update, err error) {
	err = m.Read(func(s *state) error {
		kept := uint64(len(s.history.versions))
		if version > s.version || s.version-version > kept {
			u.behind = true
			return nil
		}
		u = update{version: s.version, changes: slices.Concat(s.history.versions[kept-(s.version-version):]...)}
		return nil
	})
	return u, err
}

// snapshot returns all entries as changes, in key order.
func (m *Machine) snapshot() (u update) {
	var entries []*Entry
	m.Peek(func(s *state) {
		u.version = s.version
		entries = slices.Collect(maps.Values(s.entries))
	})
	slices.SortFunc(entries, byKey)
	for _, e := range entries {
		u.changes = putChange(u.changes, Change{Entry: *e})
	}
	return u
}

// leases returns the brokers by the epochs of their leases.
func (m *Machine) leases() map[uint64]api.BrokerID {
	out := map[uint64]api.BrokerID{}
	m.Peek(func(s *state) {
		for epoch, l := range s.leases {
			out[epoch] = l.broker
		}
	})
	return out
}
