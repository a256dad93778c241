// Package replicated turns a deterministic state and its codec into a service.Machine. It adds what each such machine
// needs: a lock for readers, and the rule for commands of a later release.
//
// A machine that meets such a command stops. It applies nothing more, and its checkpoints and reads fail. The partition
// therefore keeps the last good checkpoint and the log after it, and an upgraded broker applies that log again.
package replicated

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/raftlog"
)

// Definition describes a state of type S with commands of type C. Its functions must use no clock, randomness or I/O.
type Definition[S, C any] struct {
	// Name is the subject of error messages, such as "the routing registry".
	Name string
	// New returns an empty state.
	New func() *S
	// Parse decodes a command. An error that wraps wire.ErrNewerFormat stops the machine. Any other error refuses only
	// that command.
	Parse func(command []byte) (C, error)
	// Step applies a command, and returns the result for its proposer.
	Step func(*S, C) any
	// Encode returns a checkpoint. It must not change the state, because readers run beside it.
	Encode func(*S) []byte
	// Decode returns the state of a checkpoint that is not empty.
	Decode func(checkpoint []byte) (*S, error)
}

// Machine implements service.Machine. Its methods may be called from any goroutine. The functions that it calls run
// under its lock, so they must not block or call the Machine.
type Machine[S, C any] struct {
	definition *Definition[S, C]
	changed    func(*S)

	mu      sync.RWMutex
	state   *S
	stopped error
}

// New returns a machine with an empty state. It calls changed, which may be nil, after each change of the state.
func New[S, C any](d *Definition[S, C], changed func(*S)) *Machine[S, C] {
	if changed == nil {
		changed = func(*S) {}
	}
	return &Machine[S, C]{definition: d, changed: changed, state: d.New()}
}

// Apply returns the result of Step, or an error if the command is unreadable or the machine has stopped.
func (m *Machine[S, C]) Apply(command []byte, _ time.Time, _ raftlog.Index) any {
	parsed, err := m.definition.Parse(command)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped == nil && errors.Is(err, wire.ErrNewerFormat) {
		m.stopped = fmt.Errorf("%s stopped at a command that it cannot read: %w", m.definition.Name, err)
	}
	if m.stopped != nil {
		return m.stopped
	}
	if err != nil {
		return err
	}
	result := m.definition.Step(m.state, parsed)
	m.changed(m.state)
	return result
}

// Checkpoint fails if the machine has stopped.
func (m *Machine[S, C]) Checkpoint() (checkpoint []byte, err error) {
	err = m.Read(func(s *S) error {
		checkpoint = m.definition.Encode(s)
		return nil
	})
	return checkpoint, err
}

// Restore replaces the state, and lets a stopped machine go on. After an error, nothing has changed.
func (m *Machine[S, C]) Restore(checkpoint []byte) error {
	state, err := m.decode(checkpoint)
	if err != nil {
		return fmt.Errorf("checkpoint of %s: %w", m.definition.Name, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state = state
	m.stopped = nil
	m.changed(state)
	return nil
}

func (m *Machine[S, C]) decode(checkpoint []byte) (*S, error) {
	if len(checkpoint) == 0 {
		return m.definition.New(), nil
	}
	return m.definition.Decode(checkpoint)
}

// Read returns the result of f, which must not change the state. If the machine has stopped, Read returns the reason
// and does not call f.
func (m *Machine[S, C]) Read(f func(*S) error) error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.stopped != nil {
		return m.stopped
	}
	return f(m.state)
}

// Peek is like Read, but also calls f on a stopped machine, with the state from before the unreadable command.
func (m *Machine[S, C]) Peek(f func(*S)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	f(m.state)
}

// Err returns why the machine has stopped, or nil.
func (m *Machine[S, C]) Err() error {
	return m.Read(func(*S) error { return nil })
}

// Rewrite lets f change the state without a command. Only partition.RestoredMachine may do that, because it runs before
// the partition has replicas. Like Read, it fails if the machine has stopped.
func (m *Machine[S, C]) Rewrite(f func(*S)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped != nil {
		return m.stopped
	}
	f(m.state)
	m.changed(m.state)
	return nil
}
