package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"
)

// Seek goes on reading an assigned partition elsewhere. It commits nothing itself. After a Seek back, the records from
// the new position on count as unread: Commit, Close, automatic commits and transactions stop before them. Records that
// a Seek forward skips are committed only with a later record.
func (g *GroupConsumer) Seek(tp TopicPartition, p Position) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	start, hasStart := g.consumer.beginning(tp)
	if err := g.consumer.Seek(tp, p); err != nil {
		return err
	}
	_, read := g.delivered[tp]
	if g.current.in(tp) {
		g.current.sought = true
		read = true
	}
	if !read {
		return nil
	}
	if hasStart {
		g.begun[tp] = start
	}
	if p.kind == posLatest { // which is before no record that was read
		delete(g.seeking, tp)
	} else {
		g.seeking[tp] = true
	}
	return nil
}

// endSeek is called for each delivered record. Until the first one, the target of a seek only limits what is committed,
// so that another Seek can undo it. mu is held.
func (g *GroupConsumer) endSeek(r *Record) {
	tp := r.TopicPartition()
	if !g.seeking[tp] {
		return
	}
	delete(g.seeking, tp)
	if c, ok := g.delivered[tp]; ok {
		g.delivered[tp] = c.atMost(r.Offset)
	}
	if c, ok := g.processed[tp]; ok {
		g.processed[tp] = c.atMost(r.Offset)
	}
}

func (c Commit) atMost(offset int64) Commit {
	if c.Offset <= offset {
		return c
	}
	return Commit{Offset: offset, LeaderEpoch: -1, partition: c.partition}
}

// committable copies delivered or processed, up to the targets of seeks. It leaves out a partition whose target is
// still unknown. mu is held.
func (g *GroupConsumer) committable(offsets map[TopicPartition]Commit) map[TopicPartition]Commit {
	out := maps.Clone(offsets)
	for tp := range g.seeking {
		target, known := g.consumer.seekTarget(tp)
		if c, ok := out[tp]; ok && known {
			out[tp] = c.atMost(target)
		} else {
			delete(out, tp)
		}
	}
	return out
}

// resolveSeeks looks up the unknown targets of seeks, so that the next commit can include their partitions. It leaves
// half of the time to that commit.
func (g *GroupConsumer) resolveSeeks(ctx context.Context) error {
	g.mu.Lock()
	tps := slices.Collect(maps.Keys(g.seeking))
	g.mu.Unlock()
	if len(tps) == 0 {
		return nil
	}
	ctx, cancel := g.client.bounded(ctx)
	defer cancel()
	if deadline, ok := ctx.Deadline(); ok {
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	var err error
	for _, tp := range tps {
		err = errors.Join(err, g.consumer.resolve(ctx, tp))
	}
	return err
}

// seekTarget returns the offset to which a partition was last moved, once that is looked up.
func (k *Consumer) seekTarget(tp TopicPartition) (int64, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	fs := k.parts[tp]
	if fs == nil || fs.began == unresolved {
		return 0, false
	}
	return fs.began, true
}

// resolve looks up a partition's position now, even if the partition is paused.
func (k *Consumer) resolve(ctx context.Context, tp TopicPartition) error {
	k.mu.Lock()
	fs := k.parts[tp]
	if fs == nil || fs.position != unresolved {
		k.mu.Unlock()
		return nil
	}
	p, session := fs.start, fs.session
	k.mu.Unlock()
	if k.cfg.readCommitted {
		p = p.Committed()
	}
	at, err := k.client.position(ctx, tp, p)
	k.mu.Lock()
	defer k.mu.Unlock()
	if fs.session != session || fs.position != unresolved {
		return nil
	}
	if err != nil {
		return err
	}
	k.moveTo(fs, AtOffset(at.Offset))
	wakeUp(k.wake)
	return nil
}
