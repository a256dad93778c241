package sessions

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/raftlog"
)

// machine implements service.Machine.
type machine struct {
	applied wake.Notifier

	mu     sync.RWMutex
	state  *state.State
	failed error // set by a command of a later release
}

// Apply returns outcomes or an error.
func (m *machine) Apply(cmd []byte, _ time.Time, _ raftlog.Index) any {
	var b state.Batch
	err := state.Decode(cmd, &b)
	defer m.applied.Notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	if errors.Is(err, wire.ErrNewerFormat) {
		m.failed = fmt.Errorf("the MQTT coordinator stopped at a command that it cannot read: %w", err)
	}
	if err = cmp.Or(m.failed, err); err != nil {
		return err
	}
	if outcomes, ok := m.state.Apply(&b); ok {
		return outcomes
	}
	return errLeaseEnded
}

func (m *machine) Checkpoint() ([]byte, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return state.Encode(m.state), m.failed
}

func (m *machine) Restore(checkpoint []byte) error {
	s := state.New()
	if len(checkpoint) > 0 {
		if err := state.Decode(checkpoint, s); err != nil {
			return fmt.Errorf("checkpoint of the MQTT coordinator: %w", err)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state, m.failed = s, nil
	return nil
}

// read calls f, which must not block, unless the machine has stopped.
func (m *machine) read(f func(*state.State)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.failed == nil {
		f(m.state)
	}
}
