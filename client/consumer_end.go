package client

import (
	"context"
	"fmt"
	"slices"
)

// StopAt ends the reading of partitions before a position. Without partitions, it applies to all that are assigned.
// Poll returns io.EOF once every assigned partition has reached its end.
//
// The position is looked up now: Latest is the present end, and so is AtTime if no record is that young. For an offset
// beyond the present end, Poll waits. A Seek keeps the end, and Assign removes it. StopAt also keeps AssignTopic from
// adding further partitions of these topics. It fails with ErrNotAssigned, and changes nothing if it fails.
func (k *Consumer) StopAt(ctx context.Context, end Position, tps ...TopicPartition) error {
	if len(tps) == 0 {
		tps = k.Assigned()
	}
	if len(tps) == 0 {
		return fmt.Errorf("stop at %v: %w", end, ErrNotAssigned)
	}
	if k.cfg.readCommitted {
		end = end.Committed()
	}
	offsets := make([]int64, len(tps))
	for i, tp := range tps {
		at, err := k.client.position(ctx, tp, end)
		if err != nil {
			return err
		}
		offsets[i] = at.Offset
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, tp := range tps {
		if k.parts[tp] == nil {
			return fmt.Errorf("stop %v: %w", tp, ErrNotAssigned)
		}
	}
	for i, tp := range tps {
		k.parts[tp].end = &offsets[i]
		delete(k.topics, tp.Topic)
	}
	k.bounded = true
	wakeUp(k.wake)
	wakeUp(k.notify)
	return nil
}

func (fs *fetchState) atEnd() bool { return fs.end != nil && fs.position >= *fs.end }

// deliverable returns how many of the first n decoded records are before the end.
func (fs *fetchState) deliverable(n int) int {
	if fs.end == nil || fs.records[n-1].Offset < *fs.end {
		return n
	}
	return slices.IndexFunc(fs.records, func(r *Record) bool { return r.Offset >= *fs.end })
}

// finish stops fetching a partition whose next record is not before its end. mu is held.
func (k *Consumer) finish(fs *fetchState) {
	fs.position = max(fs.position, *fs.end)
	k.detach(fs)
	k.discard(fs)
}

// allAtEnd reports whether Poll is to return io.EOF. mu is held.
func (k *Consumer) allAtEnd() bool {
	if !k.bounded {
		return false
	}
	for _, fs := range k.parts {
		if !fs.atEnd() {
			return false
		}
	}
	return true
}
