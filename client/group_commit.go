package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// Commit commits the offsets after all records that Poll has returned, or that the handler of Consume has finished.
func (g *GroupConsumer) Commit(ctx context.Context) error {
	lookupErr := g.resolveSeeks(ctx)
	g.mu.Lock()
	offsets := g.committable(g.delivered)
	g.mu.Unlock()
	return cmp.Or(g.CommitOffsets(ctx, offsets), lookupErr)
}

// commit is the position after the record.
func (r *Record) commit() Commit {
	return Commit{Offset: r.Offset + 1, LeaderEpoch: r.LeaderEpoch, partition: r.partition}
}

// CommitRecords commits, for each partition, the offset after the last of these records. What was read of a topic that
// has been deleted is left out, also where there is another topic of the same name by now.
func (g *GroupConsumer) CommitRecords(ctx context.Context, records ...*Record) error {
	offsets := make(map[TopicPartition]Commit)
	for _, r := range records {
		tp := r.TopicPartition()
		if c, ok := offsets[tp]; !ok || c.partition < r.partition || c.partition == r.partition && c.Offset <= r.Offset {
			offsets[tp] = r.commit()
		}
	}
	return g.CommitOffsets(ctx, offsets)
}

// CommitOffsets commits any offsets of partitions that the member has. It fails with ErrNotAssigned for others. If the
// group rebalances meanwhile, it waits for the new generation and commits for the partitions that stay, outside of
// callbacks.
//
// Every commit, also an automatic one and one of nothing, includes where the member began by WithStart in partitions
// without a committed offset. Else a member that began at the end would begin at another end after a restart, and miss
// what came in between.
func (g *GroupConsumer) CommitOffsets(ctx context.Context, offsets map[TopicPartition]Commit) error {
	g.mu.Lock()
	for tp := range offsets {
		if !g.owned[tp] {
			g.mu.Unlock()
			return fmt.Errorf("commit %v: %w", tp, ErrNotAssigned)
		}
	}
	wait := !g.inTask
	all := g.beginnings()
	g.mu.Unlock()
	maps.Copy(all, offsets)
	if len(all) == 0 {
		return nil
	}
	return g.commit(ctx, all, wait, g.commitAsAsked)
}

// commitAsAsked is commitOnce for the application's own offsets. No automatic commit of older ones comes after it.
func (g *GroupConsumer) commitAsAsked(ctx context.Context, offsets map[TopicPartition]Commit) (<-chan struct{}, error) {
	g.commitMu.RLock()
	defer g.commitMu.RUnlock()
	changed, err := g.commitOnce(ctx, offsets)
	if err == nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		maps.DeleteFunc(g.processed, func(tp TopicPartition, c Commit) bool {
			asked, ok := offsets[tp]
			return ok && c.partition <= cmp.Or(asked.partition, c.partition) && c.Offset <= asked.Offset
		})
	}
	return changed, err
}

// beginnings are the positions at which the member began in partitions for which nothing was committed, neither before
// nor since. mu is held.
func (g *GroupConsumer) beginnings() map[TopicPartition]Commit {
	out := make(map[TopicPartition]Commit)
	for tp := range g.owned {
		if _, done := g.committed[tp]; done {
			continue
		}
		if c, ok := g.begun[tp]; ok {
			out[tp] = c
		} else if c, ok := g.consumer.beginning(tp); ok {
			out[tp] = c
		}
	}
	return out
}

// Committed returns the group's committed offsets of partitions; Offset is -1 where there is none.
func (g *GroupConsumer) Committed(ctx context.Context, tps ...TopicPartition) (map[TopicPartition]Commit, error) {
	offsets, err := fetchOffsets(ctx, g.client, &g.co, g.group, tps, false)
	return commitsFrom(offsets), err
}

// commit sends a commit, again in the next generation if the present one is over and wait is set.
func (g *GroupConsumer) commit(ctx context.Context, offsets map[TopicPartition]Commit, wait bool,
	once func(context.Context, map[TopicPartition]Commit) (<-chan struct{}, error)) error {
	ctx, cancel := g.client.bounded(ctx)
	defer cancel()
	for {
		changed, err := once(ctx, offsets)
		if errors.Is(err, CodeUnknownTopicOrPartition) {
			left := g.withoutDeleted(ctx, offsets, err)
			switch len(left) {
			case 0:
				return nil
			case len(offsets):
				return err
			}
			offsets = left
			continue
		}
		stale := errors.Is(err, CodeIllegalGeneration) || errors.Is(err, CodeRebalanceInProgress)
		if err == nil || !stale || !wait {
			if errors.Is(err, CodeUnknownMember) || stale {
				wakeUp(g.beat) // the heartbeat finds out what is the matter
			}
			return err
		}
		wakeUp(g.beat)
		select {
		case <-changed:
		case <-ctx.Done():
			return err
		case <-g.ctx.Done():
			return err
		}
		if offsets = g.stillOwned(offsets); len(offsets) == 0 {
			return err
		}
	}
}

// withoutDeleted leaves out what is for deleted partitions, after a broker has refused a commit for one: there is
// nothing to come back to.
func (g *GroupConsumer) withoutDeleted(
	ctx context.Context, offsets map[TopicPartition]Commit, refusal error,
) map[TopicPartition]Commit {
	var e *Error
	if !errors.As(refusal, &e) {
		return offsets
	}
	_, _ = g.client.fetchMetadata(ctx, []string{e.Topic}) // else the broker names the next one
	refused := TopicPartition{e.Topic, e.Partition}
	meta := g.client.meta
	left := maps.Clone(offsets)
	maps.DeleteFunc(left, func(tp TopicPartition, c Commit) bool {
		return tp == refused || meta.unknown(tp.Topic) || c.partition != 0 && c.partition < meta.id(tp)
	})
	g.mu.Lock()
	defer g.mu.Unlock()
	for tp, c := range offsets {
		if _, ok := left[tp]; ok {
			continue
		}
		if g.delivered[tp] == c {
			delete(g.delivered, tp)
		}
		if g.processed[tp] == c {
			delete(g.processed, tp)
		}
	}
	return left
}

// commitOnce also returns a channel that is closed when there is another generation than the one used.
func (g *GroupConsumer) commitOnce(ctx context.Context, offsets map[TopicPartition]Commit) (<-chan struct{}, error) {
	g.mu.Lock()
	q := &pb.CommitOffsetsRequest{
		Group: g.group, MemberId: g.memberID, InstanceId: g.cfg.instanceID, Generation: g.generation,
		Offsets: commitsTo(offsets),
	}
	changed, joined := g.changed, g.generation >= 0
	g.mu.Unlock()
	if !joined {
		return changed, &Error{Op: "CommitOffsets", Code: CodeIllegalGeneration,
			Message: "not a member of the group at the moment", Partition: -1}
	}
	err := g.co.call(ctx, g.client, g.group, "CommitOffsets", func(ctx context.Context, cn *conn) error {
		_, err := cn.groups.CommitOffsets(ctx, q)
		return err
	})
	if err == nil {
		g.noteCommitted(offsets)
	}
	return changed, err
}

func (g *GroupConsumer) noteCommitted(offsets map[TopicPartition]Commit) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for tp, c := range offsets {
		if g.owned[tp] {
			g.committed[tp] = c
		}
	}
}

// Rewind goes back to what the group has committed, so that Poll returns again what it has returned since. That is the
// thing to do after a transaction was aborted. It waits for a Poll under way. After an error, no transaction can commit
// this consumer's offsets until a Rewind has succeeded: they would be behind records that do not count.
func (g *GroupConsumer) Rewind(ctx context.Context) error {
	if err := g.lockPoll(); err != nil {
		return err
	}
	defer g.pollMu.Unlock()
	g.mu.Lock()
	g.missing = true
	g.mu.Unlock()
	var starts []Assignment
	if tps := g.Assigned(); len(tps) > 0 {
		var err error
		if starts, err = g.starts(ctx, tps); err != nil {
			return err
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	begun := g.beginnings()
	clear(g.delivered)
	clear(g.processed)
	clear(g.seeking)
	g.missing = false
	for i, a := range starts {
		if c, ok := begun[TopicPartition{a.Topic, a.Partition}]; ok && a.first {
			starts[i].Start = AtOffset(c.Offset)
		}
	}
	starts = slices.DeleteFunc(starts, func(a Assignment) bool { return !g.owned[TopicPartition{a.Topic, a.Partition}] })
	return g.consumer.Assign(starts...)
}

func (g *GroupConsumer) stillOwned(offsets map[TopicPartition]Commit) map[TopicPartition]Commit {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := make(map[TopicPartition]Commit, len(offsets))
	for tp, c := range offsets {
		if g.owned[tp] {
			out[tp] = c
		}
	}
	return out
}

// flush is commitProcessed for callers that can wait for the targets of seeks and for other commits.
func (g *GroupConsumer) flush(ctx context.Context, tps []TopicPartition, wait bool) error {
	lookupErr := g.resolveSeeks(ctx)
	g.commitMu.Lock()
	defer g.commitMu.Unlock()
	return cmp.Or(g.commitProcessed(ctx, tps, wait), lookupErr)
}

// commitProcessed commits what has been dealt with of some partitions, or of all, unless it is committed already.
// wait is as for commit. commitMu is held.
func (g *GroupConsumer) commitProcessed(ctx context.Context, tps []TopicPartition, wait bool) error {
	g.mu.Lock()
	offsets := g.beginnings()
	for tp, c := range g.committable(g.processed) {
		at, done := g.committed[tp]
		if (!done || at != c) && (tps == nil || slices.Contains(tps, tp)) {
			offsets[tp] = c
		}
	}
	g.mu.Unlock()
	if len(offsets) == 0 {
		return nil
	}
	return g.commit(ctx, offsets, wait, g.commitOnce)
}

// autoCommit is the periodic commit of the member's goroutine; what fails is committed the next time.
func (g *GroupConsumer) autoCommit() {
	if !g.commitMu.TryLock() { // the application commits, and heartbeats must not wait for that
		return
	}
	defer g.commitMu.Unlock()
	ctx, cancel := context.WithTimeout(g.ctx, g.cfg.sessionTimeout/3) // heartbeats wait meanwhile
	defer cancel()
	if err := g.commitProcessed(ctx, nil, false); err != nil && g.ctx.Err() == nil {
		g.client.warnOfLoss(err, "automatic commit failed", "group", g.group)
	}
}
