package scalesim

import (
	"bytes"
	"encoding/binary"
	"io"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

// statesKept is how many States stay in memory. A broker that is further behind pays for each command, but its State
// stands still until it reaches them.
const statesKept = 512

// sharedMachine applies each command once, with the real state machine. All brokers use the resulting State, and each
// is charged the measured time.
type sharedMachine struct {
	c     *Cluster
	state func() *metadata.State

	mu        sync.Mutex
	fsm       raft.FSM
	steps     map[uint64]*step // by Raft index
	order     []*step
	snapshots map[uint64]*metadata.State
	snapshot  SnapshotCost // as last measured
}

// step is the result of a command.
type step struct {
	state    *metadata.State
	response any
	cost     time.Duration
	created  []*partition
}

func (m *sharedMachine) apply(log *raft.Log) step {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s := m.steps[log.Index]; s != nil {
		return *s
	}
	s, before := &step{}, m.state()
	var changed []*metadata.Partition
	s.cost = m.c.costs.measure(func() {
		s.response = m.fsm.Apply(log)
		s.state = m.state()
		for _, p := range s.state.ChangedPartitions(before) { // as each broker's replica manager does
			changed = append(changed, p)
		}
	})
	s.created = m.c.model.recorded(log.Index, changed)
	m.c.commands.Add(1)
	m.steps[log.Index], m.order = s, append(m.order, s)
	if len(m.order) > statesKept {
		m.order[0].state, m.order = nil, m.order[1:]
	}
	return *s
}

// SnapshotCost describes a snapshot of the metadata.
type SnapshotCost struct {
	Partitions, Bytes int
	Write, Restore    time.Duration
}

type bufferSink struct{ bytes.Buffer }

func (*bufferSink) ID() string    { return "" }
func (*bufferSink) Cancel() error { return nil }
func (*bufferSink) Close() error  { return nil }

// encode returns a real snapshot. mu is held.
func (m *sharedMachine) encode() []byte {
	var sink bufferSink
	s, err := m.fsm.Snapshot()
	m.c.check(err)
	m.c.check(s.Persist(&sink))
	return sink.Bytes()
}

func (m *sharedMachine) decode(data []byte) raft.FSM {
	fsm, _ := metadata.NewMachine()
	m.c.check(fsm.Restore(io.NopCloser(bytes.NewReader(data))))
	return fsm
}

// snapshotCost writes and restores a real snapshot, whenever the cluster has grown by a quarter.
func (m *sharedMachine) snapshotCost() SnapshotCost {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := m.state().PartitionCount(); 4*n > 5*m.snapshot.Partitions {
		var data []byte
		m.snapshot.Write = m.c.costs.measure(func() { data = m.encode() })
		m.snapshot.Restore = m.c.costs.measure(func() { m.decode(data) })
		m.snapshot.Partitions, m.snapshot.Bytes = n, len(data)
	}
	return m.snapshot
}

// heapBytes measures the live heap of one copy of the metadata. Nothing else may run meanwhile.
func (m *sharedMachine) heapBytes() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	live := func() int64 {
		var s runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&s)
		return int64(s.HeapAlloc)
	}
	fsm := m.decode(m.encode())
	with := live()
	runtime.KeepAlive(fsm)
	return with - live()
}

// pin keeps s as the snapshot at an index unless it is nil, and returns that snapshot.
func (m *sharedMachine) pin(index uint64, s *metadata.State) *metadata.State {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s != nil {
		m.snapshots[index] = s
	}
	return m.snapshots[index]
}

// machine is one broker's raft.FSM.
type machine struct {
	b       *broker
	publish metadata.Publish
	state   *metadata.State
}

func (m *machine) Apply(log *raft.Log) any {
	b := m.b
	s := b.c.machine.apply(log)
	if b.running() {
		b.compute(s.cost)
	}
	if b.leads() {
		b.charge(s.cost) // the leader also decodes a proposal, and encodes merged reports
	}
	m.advance(log.Index, s.state)
	b.c.model.assign(b, s.created)
	return s.response
}

func (m *machine) advance(index uint64, s *metadata.State) {
	m.state = s
	m.publish(index, s)
	m.b.applied.Store(index)
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	index := m.b.applied.Load()
	if m.b.c.machine.pin(index, m.state) == nil {
		return nil, raft.ErrNothingNewToSnapshot
	}
	m.b.charge(m.b.c.machine.snapshotCost().Write)
	return snapshot(index), nil
}

func (m *machine) Restore(r io.ReadCloser) error {
	var index uint64
	if err := binary.Read(r, binary.BigEndian, &index); err != nil {
		return err
	}
	shared := m.b.c.machine
	m.b.compute(shared.snapshotCost().Restore)
	m.advance(index, shared.pin(index, nil))
	return r.Close()
}

// snapshot is stored as the index of a pinned State.
type snapshot uint64

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := binary.Write(sink, binary.BigEndian, uint64(s)); err != nil {
		return err
	}
	return sink.Close()
}

func (snapshot) Release() {}
