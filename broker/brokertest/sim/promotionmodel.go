package sim

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

// side is one of two clusters. A mirror begins with east as its source.
type side int

const east, west side = 0, 1

func (s side) other() side    { return 1 - s }
func (s side) String() string { return [...]string{"east", "west"}[s] }

// promotionKind is how a mirror is promoted. It is also the name of the mirror and of its topic.
type promotionKind string

const (
	switchover promotionKind = "promoted.switchover" // back and forth
	failover   promotionKind = "promoted.failover"   // by force, while the source takes records
	migration  promotionKind = "promoted.migration"  // while the source's producers pause
)

// sideWrite is an attempt to store a unique value in one cluster.
type sideWrite struct {
	history.Span
	side    side
	value   string
	outcome history.Outcome
	offset  record.Offset
}

// sideLog is the committed records of a cluster, as offsets by value.
type sideLog map[string]record.Offset

// promotionModel is the history of a mirrored partition that both clusters try to write to. The rules:
//
//   - A cluster keeps the records that it has acknowledged, and stores none that it has refused.
//   - A target acknowledges nothing before its promotion begins, and a source nothing after a switchover has ended.
//   - After switchovers the logs are equal. So nothing was lost, and the two sides never took records at the same time.
//   - After another promotion, the target has a prefix of the source and then only its own records. The prefix has
//     everything below the reported end, and nothing that was sent after the promotion.
//   - A migration keeps all that the source had acknowledged when it began.
type promotionModel struct {
	kind promotionKind

	// The operator owns these until it is done. A span runs from the first attempt to the success.
	promotions  []history.Span
	reportedEnd record.Offset

	mu     sync.Mutex
	writes []sideWrite
}

func (m *promotionModel) wrote(w sideWrite) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writes = append(m.writes, w)
}

func (m *promotionModel) ackedSince(s side, since time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.writes, func(w sideWrite) bool {
		return w.side == s && w.outcome == history.OK && w.Start > since
	})
}

// fenced reports whether a write's cluster had to be read-only for the whole write.
func (m *promotionModel) fenced(w sideWrite) bool {
	target := west
	for _, p := range m.promotions {
		if w.End < p.Start {
			break
		}
		if w.Start <= p.End || m.kind != switchover {
			return false
		}
		target = target.other()
	}
	return w.side == target
}

// check is called when the writers have stopped.
func (m *promotionModel) check(logs [2]sideLog) error {
	for _, w := range m.writes {
		at, stored := logs[w.side][w.value]
		switch acked := w.outcome == history.OK; {
		case acked && m.fenced(w):
			return fmt.Errorf("%s has acknowledged %s at %s, when it was read-only", w.side, w.value, w.End)
		case acked && (!stored || at != w.offset):
			return fmt.Errorf("%s has lost %s at offset %d", w.side, w.value, w.offset)
		case w.outcome == history.Failed && stored:
			return fmt.Errorf("%s has refused %s, and stores it at offset %d", w.side, w.value, at)
		}
	}
	if m.kind != switchover {
		return m.checkFork(logs)
	}
	if !maps.Equal(logs[east], logs[west]) {
		return fmt.Errorf("the logs have diverged: east has %d records and west %d", len(logs[east]), len(logs[west]))
	}
	return nil
}

func (m *promotionModel) checkFork(logs [2]sideLog) error {
	promotion, lastCopied := m.promotions[0], record.Offset(-1)
	for _, w := range m.writes {
		if at, copied := logs[west][w.value]; copied && w.side == east {
			lastCopied = max(lastCopied, at)
		}
	}
	for _, w := range m.writes {
		from, inSource := logs[east][w.value]
		at, inTarget := logs[west][w.value]
		switch {
		case w.side == west:
			if inTarget && at < lastCopied {
				return fmt.Errorf("offset %d was mirrored after the target's own %s", lastCopied, w.value)
			}
		case inTarget && w.Start > promotion.End:
			return fmt.Errorf("%s was mirrored after the promotion", w.value)
		case inTarget && (!inSource || at != from):
			return fmt.Errorf("the source does not have %s at offset %d", w.value, at)
		case inSource && !inTarget && (from < max(lastCopied, m.reportedEnd) ||
			m.kind == migration && w.outcome == history.OK && w.End < promotion.Start):
			return fmt.Errorf("the promotion has lost %s at offset %d", w.value, from)
		}
	}
	return nil
}
