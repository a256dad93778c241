package registry

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/raftlog"
)

// maxHistoryBytes limits the recent changes that a replica keeps. A follower that is further behind gets a snapshot.
const maxHistoryBytes = 1 << 20

// Machine is the registry's replicated state machine. It implements service.Machine.
type Machine struct {
	changed wake.Notifier

	mu           sync.Mutex
	state        *state
	history      [][]byte // the changes of the latest versions
	historyBytes int
	failed       error // set by a command of a later release
}

func newMachine() *Machine { return &Machine{state: newState()} }

// Apply implements service.Machine.
func (m *Machine) Apply(cmd []byte, _ time.Time, _ raftlog.Index) any {
	commands, err := parseCommands(cmd)
	defer m.changed.Notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	if errors.Is(err, wire.ErrNewerFormat) {
		m.failed = fmt.Errorf("the routing registry stopped at a command that it cannot read: %w", err)
	}
	if m.failed != nil {
		return m.failed
	}
	if err != nil {
		return err
	}
	results := make([]result, len(commands))
	for i, c := range commands {
		var changes []byte
		if results[i], changes = m.state.step(c); changes != nil {
			m.history, m.historyBytes = append(m.history, changes), m.historyBytes+len(changes)
		}
	}
	for m.historyBytes > maxHistoryBytes {
		m.historyBytes -= len(m.history[0])
		m.history[0], m.history = nil, m.history[1:]
	}
	return results
}

// Checkpoint implements service.Machine.
func (m *Machine) Checkpoint() ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed != nil {
		return nil, m.failed
	}
	return m.state.encode(), nil
}

// Restore implements service.Machine.
func (m *Machine) Restore(checkpoint []byte) error {
	s, err := parseState(checkpoint)
	if err != nil {
		return fmt.Errorf("checkpoint of the routing registry: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state, m.history, m.historyBytes, m.failed = s, nil, 0, nil
	return nil
}

func (m *Machine) version() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.version
}

// since returns the changes after a version.
func (m *Machine) since(version uint64) (update, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now, kept := m.state.version, uint64(len(m.history))
	if version > now || now-version > kept {
		return update{behind: true}, m.failed
	}
	return update{version: now, changes: slices.Concat(m.history[kept-(now-version):]...)}, m.failed
}

// snapshot returns all entries as changes, in key order.
func (m *Machine) snapshot() update {
	version, entries := m.entries()
	slices.SortFunc(entries, byKey)
	u := update{version: version}
	for _, e := range entries {
		u.changes = putChange(u.changes, Change{Entry: *e})
	}
	return u
}

func (m *Machine) entries() (version uint64, _ []*Entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.version, slices.Collect(maps.Values(m.state.entries))
}

// leases returns the brokers by the epochs of their leases.
func (m *Machine) leases() map[uint64]api.BrokerID {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make(map[uint64]api.BrokerID, len(m.state.leases))
	for epoch, l := range m.state.leases {
		out[epoch] = l.broker
	}
	return out
}
