package partition

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog"
)

// fsm feeds raft's committed entries to the state, and tells the replica what came of it. Its methods are called by
// raft's FSM goroutine, and by NewRaft before that one runs.
type fsm struct {
	state *state
	log   interface {
		Boundary(after raftlog.Index) (raftlog.Boundary, bool)
	}
	lastCheckpoint  raftlog.Index // the newest handed to save
	sinceCheckpoint int64         // bytes applied since then
	checkpointBytes int64
	stateBytes      int64                    // in the newest checkpoint
	save            func(raftlog.Checkpoint) // must not block
	applied         func(applySummary)       // must not block
	restored        func(raftlog.Index)      // must not block
	failed          func(error)              // must not block
	contain         func(Task, func()) error // Config.Contain; may be nil
	halted          error                    // why no entry is applied any more
	spacing         boundarySpacing
	contained       containedApply

	source      *raftlog.Log // has the data of deferred entries
	replayBytes atomic.Int64 // sinceCheckpoint if an early checkpoint is worthwhile, else 0; changes under state.mu
}

// containedApply holds the arguments and the result of applyLocked while it runs within contain. A closure would be
// allocated for each group of entries.
type containedApply struct {
	logs []*raft.Log
	out  []any
	sum  applySummary
	err  error
	run  func()
}

// applySummary tells what a group of entries changed.
type applySummary struct {
	batches, trimmed, config bool
	bytes                    int64         // of their data
	last                     raftlog.Index // of the newest
}

// acceptedBatch is the usual answer for an entry. Sharing it saves an allocation for each.
var acceptedBatch any = applyResult{accepted: true}

var errSnapshot = errors.New("raft's snapshots are not in use: checkpoints are")

// ApplyBatch implements raft.BatchingFSM. If an entry cannot be applied the replica fails, and neither that entry nor
// any behind it is applied: going on would make this replica differ from the others. What came of those entries
// elsewhere is not known here, so their answer is the error.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	var sum applySummary
	if f.halted == nil {
		f.halted = f.applyInSteps(logs, out, &sum)
		if f.halted == nil {
			f.applied(sum)
			return out
		}
		if !errors.Is(f.halted, errSuperseded) { // otherwise Restore follows
			f.failed(f.halted)
		}
	}
	for i := range out {
		if out[i] == nil {
			out[i] = f.halted
		}
	}
	return out
}

func (f *fsm) applyAll(logs []*raft.Log, out []any, sum *applySummary) (err error) {
	f.state.mu.Lock()
	defer f.state.mu.Unlock()
	defer func() { f.noteReplay(err) }()
	if f.contain == nil {
		return f.applyLocked(logs, out, sum)
	}
	s := &f.contained
	if s.run == nil {
		s.run = func() { s.err = f.applyLocked(s.logs, s.out, &s.sum) }
	}
	s.logs, s.out, s.sum = logs, out, *sum
	caught := f.contain(TaskState, s.run)
	s.logs, s.out, *sum = nil, nil, s.sum
	if caught != nil {
		f.state.torn = true
		return caught
	}
	return s.err
}

func (f *fsm) applyLocked(logs []*raft.Log, out []any, sum *applySummary) error {
	for i, l := range logs {
		if err := f.saveBoundaries(raftlog.Index(l.Index)); err != nil {
			return err
		}
		f.state.noteMarks(raftlog.Index(l.Index))
		transport.UnmarkBorrowed(l)
		res, err := f.state.apply(l)
		if err != nil {
			return err
		}
		out[i] = acceptedBatch
		if !res.accepted || res.value != nil {
			out[i] = res
		}
		f.sinceCheckpoint += int64(len(l.Data))
		f.spacing.appliedBytes += int64(len(l.Data))
		sum.bytes, sum.last = sum.bytes+int64(len(l.Data)), raftlog.Index(l.Index)
		sum.batches = sum.batches || res.accepted
		sum.trimmed = sum.trimmed || res.trimmed
		sum.config = sum.config || res.config
	}
	if f.sinceCheckpoint >= f.checkpointInterval() {
		return f.saveAt(f.state.applied, f.state.appliedTerm)
	}
	return nil
}

// checkpointInterval is how many bytes are applied between checkpoints. It grows with each MiB of state, so that a
// large state takes a small share of the writes. The limit bounds the replay after a crash.
func (f *fsm) checkpointInterval() int64 {
	const factorMax = 8
	return max(f.checkpointBytes, f.checkpointBytes*min(1+f.stateBytes>>20, factorMax))
}

// saveBoundaries hands over a checkpoint for each segment that ends before entry next: nothing between the last applied
// entry and next changes the state, so the state as it is now is the state at that end. A group without records
// may omit some; see boundarySpacing.
func (f *fsm) saveBoundaries(next raftlog.Index) error {
	for {
		b, ok := f.log.Boundary(max(f.lastCheckpoint, f.spacing.omitted))
		if !ok || b.Index >= next {
			return nil
		}
		if !f.spacing.due(b.Index, f.stateBytes) {
			f.spacing.omitted = b.Index
			continue
		}
		f.spacing.restart()
		if err := f.saveAt(b.Index, b.Term); err != nil {
			return err
		}
	}
}

func (f *fsm) saveAt(index raftlog.Index, term uint64) error {
	f.lastCheckpoint, f.sinceCheckpoint = index, 0
	f.replayBytes.Store(0)
	cp, err := f.state.checkpoint(index, term)
	if err == nil {
		f.stateBytes = int64(len(cp.State))
		f.save(cp)
	}
	return err
}

// saveIdleBoundaries is saveBoundaries for a log that was rolled while idle. passed is an entry up to which there was
// none left to apply.
func (f *fsm) saveIdleBoundaries(passed raftlog.Index) error {
	f.state.mu.Lock()
	defer f.state.mu.Unlock()
	if f.state.torn {
		return nil
	}
	return f.saveBoundaries(max(f.state.applied, passed) + 1)
}

// Apply implements raft.FSM; raft calls ApplyBatch instead.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) { return nil, errSnapshot }

// Restore implements raft.FSM: at the start from the newest checkpoint, later from one that a leader sent because this
// replica was too far behind.
func (f *fsm) Restore(rc io.ReadCloser) error {
	cp, err := raftlog.ReadCheckpoint(rc)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	if err := f.restoreState(cp); err != nil {
		// The log already begins at the checkpoint: without its state nothing that follows can be applied.
		err = fmt.Errorf("restore: %w", err)
		f.failed(err)
		return err
	}
	f.applied(applySummary{batches: true, trimmed: true, config: true})
	return nil
}

func (f *fsm) restoreState(cp raftlog.Checkpoint) error {
	f.state.mu.Lock()
	defer f.state.mu.Unlock()
	f.replayBytes.Store(0)
	if err := f.state.restore(cp); err != nil {
		return err
	}
	f.lastCheckpoint, f.sinceCheckpoint = cp.Index, 0
	f.spacing.omitted = 0
	if errors.Is(f.halted, errSuperseded) {
		f.halted = nil
	}
	f.restored(cp.Index)
	return nil
}
