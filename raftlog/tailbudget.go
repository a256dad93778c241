package raftlog

import (
	"sync"
	"sync/atomic"
)

// tailKept is how many bytes of its newest entries a log keeps whatever the others need. A leader looks up the last
// entry whenever it tells a follower that nothing is new, and on an idle partition that entry is small.
const tailKept = 4 << 10

// TailBudget bounds the tail caches of several logs together. When they exceed it, each drops its older half. So the
// logs that are written to have the memory, and an idle one soon has 4 KiB. It is safe for concurrent use.
type TailBudget struct {
	limit int64
	used  atomic.Int64 // by all caches, beyond tailKept each

	mu   sync.Mutex // before Log.mu
	logs map[*Log]struct{}
}

// NewTailBudget makes a budget of so many bytes, besides the 4 KiB of each log.
func NewTailBudget(bytes int64) *TailBudget {
	return &TailBudget{limit: bytes, logs: map[*Log]struct{}{}}
}

func (b *TailBudget) join(l *Log) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.logs[l] = struct{}{}
}

// leave gives back what a log has. Nothing is added to its cache afterwards.
func (b *TailBudget) leave(l *Log) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.logs, l)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tail.clear()
}

// enforce halves all caches if they are too large together. The caller holds no log's mu. While one caller is at it,
// the others go on without waiting.
func (b *TailBudget) enforce() {
	if b.used.Load() <= b.limit || !b.mu.TryLock() {
		return
	}
	defer b.mu.Unlock()
	if b.used.Load() <= b.limit {
		return
	}
	for l := range b.logs {
		l.halveTail()
	}
}

func (l *Log) halveTail() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tail.halve()
}
