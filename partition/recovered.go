package partition

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// This file has what a partition does after a recovery from a lost quorum, which may have cost it the end of its log.

const (
	// A marker follows the first batch of its transaction by at most markerDelayMax, by clocks that may differ by
	// markerSkewMax. A search reads at most markerSearchBytes beyond the start of its last transaction.
	markerSkewMax     = time.Minute
	markerDelayMax    = 20 * time.Minute
	markerSearchBytes = 1 << 30
)

// SkipOffsets appends empty batches until the next offset is at least next, and returns when they are committed. The
// caller must keep producers away meanwhile. The call may be repeated after any error. The error wraps ErrReadOnly if
// another cluster decides on the partition's offsets.
func (r *Replica) SkipOffsets(ctx context.Context, next record.Offset) error {
	if err := checkWritable(r.cfg.Name, r.role(), r.settings.Load().Role); err != nil {
		return err
	}
	w, err := r.openWriter(ctx, ModeWritable)
	if err != nil {
		return err
	}
	for w.next < next {
		batch := record.BuildEmpty(w.next, min(next, w.next+maxFillerOffsets), -1)
		if err := w.propose(ctx, batch, nil); err != nil {
			return err
		}
	}
	return w.Flush(ctx)
}

// ShardEpoch returns the applied shard epoch. See RaiseShardEpoch.
func (r *Replica) ShardEpoch() uint64 {
	epoch, _ := r.shardEpoch()
	return epoch
}

// lostBatches reports whether a recovery has come after all that the partition has of a producer. The batches that are
// missing from its sequence were then acknowledged, so the producer will not send them again.
func (s *sequencer) lostBatches(id int64) bool {
	s.state.mu.RLock()
	defer s.state.mu.RUnlock()
	p := s.state.producers.get(id)
	if p == nil || p.n == 0 || s.producers[id] != nil {
		return false
	}
	return s.next-p.last().base > record.RecoveryGap/2
}

// CommitSearch asks whether a log has the commits of transactions that are open in other partitions.
type CommitSearch struct {
	// Open needs only ProducerID, Number and Since.
	Open []OpenTransaction
	// InCommand calls visit for each transaction that a command of the Machine commits. With nil, only markers count.
	InCommand func(command []byte, visit func(producer int64, number uint64))
}

// FindCommits reports for each transaction whether the log has its commit. A marker in a dead entry counts too, because
// it is only proposed after the decision. complete is false if the search has reached its limit.
func (r *Replica) FindCommits(ctx context.Context, q CommitSearch) (committed []bool, complete bool, err error) {
	committed = make([]bool, len(q.Open))
	wanted, from, to := r.wantedCommits(q)
	if len(wanted) == 0 {
		return committed, true, nil
	}
	note := func(producer int64, number uint64) {
		for _, i := range wanted[producer] {
			committed[i] = committed[i] || q.Open[i].Number == number
		}
	}
	bytes := 0
	index, last, err := r.firstEntrySince(from.Add(-markerSkewMax))
	for ; err == nil && index <= last && bytes < markerSearchBytes; index++ {
		var e raft.Log
		if err = r.entry(index, &e); err != nil || e.AppendedAt.After(to.Add(markerDelayMax)) {
			break
		}
		if e.AppendedAt.After(to) {
			bytes += len(e.Data)
		}
		q.eachCommit(&e, note)
		err = ctx.Err()
	}
	if err != nil {
		return nil, false, fmt.Errorf("%s: searching for commits: %w", r.cfg.Name, err)
	}
	return committed, bytes < markerSearchBytes, nil
}

// wantedCommits returns the indexes of the transactions whose commits the log can have, by producer, and the times at
// which the first and the last of them began.
func (r *Replica) wantedCommits(q CommitSearch) (indexes map[int64][]int, from, to time.Time) {
	r.state.mu.RLock()
	defer r.state.mu.RUnlock()
	indexes = map[int64][]int{}
	for i, t := range q.Open {
		if t.Number == 0 || q.InCommand == nil && r.state.producers.get(t.ProducerID) == nil {
			continue
		}
		if len(indexes) == 0 || t.Since.Before(from) {
			from = t.Since
		}
		if t.Since.After(to) {
			to = t.Since
		}
		indexes[t.ProducerID] = append(indexes[t.ProducerID], i)
	}
	return indexes, from, to
}

// firstEntrySince returns the index of the first entry that was not appended before a time, and the log's last index.
func (r *Replica) firstEntrySince(at time.Time) (index, last uint64, err error) {
	first, firstErr := r.log.FirstIndex()
	last, lastErr := r.log.LastIndex()
	if err = errors.Join(firstErr, lastErr); err != nil || last < first {
		return 1, 0, err
	}
	n := sort.Search(int(last-first+1), func(i int) bool {
		var e raft.Log
		err = errors.Join(err, r.entry(first+uint64(i), &e))
		return !e.AppendedAt.Before(at)
	})
	return first + uint64(n), last, err
}

// entry leaves e empty if retention has removed it.
func (r *Replica) entry(index uint64, e *raft.Log) error {
	if err := r.log.GetLog(index, e); !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	return nil
}

func (q *CommitSearch) eachCommit(e *raft.Log, visit func(producer int64, number uint64)) {
	if !raftlog.IsBatch(e.Type, e.Data) {
		if e.Type == raft.LogCommand && q.InCommand != nil {
			q.InCommand(e.Data, visit)
		}
		return
	}
	t, ok, err := raftlog.TransactionOf(e.Extensions)
	if err != nil || !ok {
		return
	}
	if m, err := record.ParseMarker(e.Data); err == nil && m.Commit {
		visit(m.ProducerID, t.Number)
	}
}
