package partition

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/raftlog"
)

// Raft reads committed entries ahead of the state machine: up to 128 groups of them, whatever their size. After a
// crash all replicas do so at once. So raft gets the commands that are not cached without their data (logGuard.read).
// The state machine loads and verifies a few at a time, in memory that it reserves from the broker's budget.

const (
	// replayStepBytes is how much the state machine loads at a time, unless one entry is larger.
	replayStepBytes = 256 << 10
	// replayDeferMin is the size below which an entry's data takes no more memory than its place in raft's queue.
	replayDeferMin = 128
)

// errSuperseded is the answer for entries that are not applied because a leader's checkpoint has replaced the log.
var errSuperseded = errors.New("a checkpoint has replaced the entry")

// deferredBytes is the size with which transport.Defer ends an entry's extensions, or 0 if the entry is whole. No
// stored command is empty.
func deferredBytes(l *raft.Log) int64 {
	at := len(l.Extensions) - 8
	if l.Type != raft.LogCommand || len(l.Data) > 0 || at < 0 {
		return 0
	}
	return int64(binary.LittleEndian.Uint32(l.Extensions[at:]))
}

// replayStep returns how many of the entries are applied together, and how many bytes have to be loaded for them.
func replayStep(logs []*raft.Log) (n int, bytes int64) {
	for i, l := range logs {
		size := deferredBytes(l)
		if bytes > 0 && bytes+size > replayStepBytes {
			return i, bytes
		}
		bytes += size
	}
	return len(logs), bytes
}

// applyInSteps holds the state's lock neither while it waits for memory nor while it reads.
func (f *fsm) applyInSteps(logs []*raft.Log, out []any, sum *applySummary) error {
	for len(logs) > 0 {
		n, bytes := replayStep(logs)
		if err := f.applyStep(logs[:n], bytes, out[:n], sum); err != nil {
			return err
		}
		logs, out = logs[n:], out[n:]
	}
	return nil
}

func (f *fsm) applyStep(logs []*raft.Log, bytes int64, out []any, sum *applySummary) (err error) {
	if bytes == 0 {
		return f.applyAll(logs, out, sum)
	}
	defer f.source.Reserve(bytes)()
	whole := make([]*raft.Log, len(logs)) // raft keeps its own entries until the whole group is applied
	for i, l := range logs {
		whole[i], err = loadDeferred(f.source, l)
		if err != nil {
			return err
		}
	}
	return f.applyAll(whole, out, sum)
}

// loadDeferred returns a committed entry with its data. Any error but errSuperseded poisons the log.
func loadDeferred(log *raftlog.Log, l *raft.Log) (*raft.Log, error) {
	if deferredBytes(l) == 0 {
		return l, nil
	}
	whole := new(raft.Log)
	err := log.GetLog(l.Index, whole)
	// Retention never passes an entry that is not applied, so only an installed checkpoint moves the start that far.
	if start, _ := log.Start(); l.Index <= start {
		return nil, errSuperseded
	}
	if err == nil && (whole.Term != l.Term || whole.Type != l.Type) {
		err = fmt.Errorf("%w: it has changed since it was committed", raftlog.ErrOutOfStep)
	}
	if err != nil {
		return nil, log.Poison(fmt.Errorf("entry %d: %w", l.Index, err))
	}
	return whole, nil
}
