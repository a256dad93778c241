package txn

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/wire"
	"github.com/flotilla-log/flotilla/raftlog"
)

// Machine is the replicated state machine of one coordinator partition's transactional IDs. It satisfies
// service.Machine; a Coordinator on the same broker reads at the same time.
//
// A command of a later release stops the machine for good: it applies nothing more, its checkpoints fail (so the last
// good one and the log behind it stay), and coordinators on it refuse service. After the broker's upgrade the log is
// applied from there.
type Machine struct {
	logger hclog.Logger

	mu        sync.RWMutex
	producers map[string]*producer // by transactional ID
	bytes     int64                // of all producers, estimated
	failed    error
	observer  func(p *producer, actions []Action)
	ledger    *pool.Ledger // or nil
}

// NewMachine returns a machine without transactional IDs.
func NewMachine(logger hclog.Logger) *Machine {
	if logger == nil {
		logger = hclog.NewNullLogger()
	}
	return &Machine{logger: logger, producers: map[string]*producer{}}
}

// Apply applies a command. It returns a []Result, one for each event, or an error for a command that cannot be read.
func (m *Machine) Apply(cmd []byte, at time.Time, _ raftlog.Index) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed != nil {
		return m.failed
	}
	limits, events, err := DecodeCommand(cmd)
	if err != nil {
		if errors.Is(err, wire.ErrNewerFormat) {
			m.failed = fmt.Errorf("stopped before a command it cannot read: %w", err)
			m.logger.Error("transaction coordinator: command from a newer release; upgrade this broker", "error", err)
		}
		return err
	}
	results := make([]Result, len(events))
	for i, ev := range events {
		results[i] = m.step(ev, at.UnixMilli(), limits)
	}
	return results
}

func (m *Machine) step(ev Event, at int64, limits Limits) Result {
	if e, ok := ev.(*Forget); ok {
		m.forget(e)
		return Result{}
	}
	p := m.producers[ev.transactionalID()]
	if e, ok := ev.(*ForgetID); ok {
		m.forgetUnused(p, e.Before)
		return Result{}
	}
	before := int64(0)
	if p == nil {
		p = newProducer(ev.transactionalID())
	} else {
		before = p.bytes()
	}
	s := &step{p: p, at: at, room: roomMax}
	if limits.StateBytesMax > 0 {
		s.room = limits.StateBytesMax - m.bytes
	}
	s.run(ev)
	if p.fresh && p.producerID < 0 {
		return s.res // it has left no trace
	}
	if slices.Contains(s.actions, Began) {
		p.heard = time.Now()
	}
	p.fresh = false
	m.producers[p.id] = p
	m.bytes += p.bytes() - before
	m.ledger.Set(p.id, p.heap())
	if m.observer != nil && len(s.actions) > 0 {
		m.observer(p, s.actions)
	}
	return s.res
}

// roomMax is the room where there is no limit.
const roomMax = 1 << 62

// forget takes the producers as they come: what happens to one does not depend on the others.
func (m *Machine) forget(e *Forget) {
	for _, p := range m.producers {
		m.forgetUnused(p, e.Before)
	}
}

func (m *Machine) forgetUnused(p *producer, before int64) {
	if p != nil && p.unused(before) {
		delete(m.producers, p.id)
		m.bytes -= p.bytes()
		m.ledger.Set(p.id, 0)
	}
}

// unused says that a producer has no transaction, and did nothing since a time.
func (p *producer) unused(before int64) bool {
	return !p.open() && p.updated < before
}

// Checkpoint encodes all producers. It fails after a command that the machine could not read.
func (m *Machine) Checkpoint() ([]byte, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.failed != nil {
		return nil, m.failed
	}
	return encodeCheckpoint(m.producers), nil
}

// Restore replaces all producers by a checkpoint's. After an error nothing has changed.
func (m *Machine) Restore(b []byte) error {
	producers, err := decodeCheckpoint(b)
	if err != nil {
		return fmt.Errorf("checkpoint of transactions: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.producers, m.bytes, m.failed = producers, 0, nil
	m.ledger.Clear()
	for _, p := range producers {
		m.ledger.Set(p.id, p.heap())
		p.heard = time.Now()
		m.bytes += p.bytes()
	}
	return nil
}

// observe sets who is told of all that happens, under the machine's lock, on the goroutine that applies; nil ends it.
func (m *Machine) observe(f func(p *producer, actions []Action)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observer = f
}

// view calls f with a producer under the read lock; nil if there is none. f must not keep it.
func (m *Machine) view(id string, f func(p *producer)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	f(m.producers[id])
}

// each visits all producers, in order, under the read lock.
func (m *Machine) each(f func(p *producer)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, id := range slices.Sorted(maps.Keys(m.producers)) {
		f(m.producers[id])
	}
}

// err is why the machine has stopped, or nil.
func (m *Machine) err() error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.failed
}
