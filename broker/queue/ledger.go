package queue

import (
	"container/heap"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// manyGroups is the number of groups above which digests use the ledger's hash instead of the checkpoint. All replicas
// must use the same number.
const manyGroups = 1000

// ledger answers questions about all groups by looking only at those that have changed. A machine has one after its
// first advance. The machine's lock guards it, and questions need that lock for writing.
type ledger struct {
	entries   []*entry // in the same order on all replicas
	nameBytes int

	unranked set[*entry] // changed since byOldest and paged were updated
	byOldest oldestHeap
	paged    set[*entry]

	unhashed set[*entry]
	hash     uint64 // the sum of the entries' hashes
}

// entry is what the ledger knows of a group.
type entry struct {
	name       string
	group      *group
	slot, rank int // in entries and in byOldest
	oldest     record.Offset
	hash       uint64
}

func ledgerOf(groups map[string]*group) *ledger {
	l := new(ledger)
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		l.add(name, groups[name])
	}
	return l
}

func (l *ledger) add(name string, g *group) {
	if g == nil {
		return
	}
	g.entry = &entry{name: name, group: g, slot: len(l.entries), oldest: maxOffset}
	l.entries, l.nameBytes = append(l.entries, g.entry), l.nameBytes+len(name)
	heap.Push(&l.byOldest, g.entry)
	l.touch(g)
}

func (l *ledger) remove(g *group) {
	if g == nil {
		return
	}
	e, last := g.entry, len(l.entries)-1
	l.entries[last].slot, l.entries[e.slot] = e.slot, l.entries[last]
	l.entries, l.nameBytes, l.hash = slices.Delete(l.entries, last, last+1), l.nameBytes-len(e.name), l.hash-e.hash
	heap.Remove(&l.byOldest, e.rank)
	delete(l.unranked, e)
	delete(l.unhashed, e)
	delete(l.paged, e)
}

func (l *ledger) touch(g *group) {
	l.unranked.add(g.entry)
	l.unhashed.add(g.entry)
}

func (l *ledger) rank() {
	for e := range l.unranked.take() {
		g := *e.group
		if delete(l.paged, e); len(g.pages) > 0 {
			l.paged.add(e)
		}
		if g.follows {
			g.next = maxOffset
		}
		if e.name != "" {
			e.oldest = g.oldest()
			heap.Fix(&l.byOldest, e.rank)
		}
	}
}

// oldestNamed is the first offset that a group with a name needs. The caller holds m.mu for writing.
func (m *Machine) oldestNamed() record.Offset {
	oldest := maxOffset
	if m.ledger == nil {
		for name, g := range m.groups {
			if name != "" {
				oldest = min(oldest, g.oldest())
			}
		}
		return oldest
	}
	if m.ledger.rank(); len(m.ledger.byOldest) > 0 {
		oldest = m.ledger.byOldest[0].oldest
	}
	if m.floor.followers > 0 {
		oldest = min(oldest, m.floor.at)
	}
	return oldest
}

// withPages yields at least the groups that have pages. The caller holds m.mu for writing.
func (m *Machine) withPages(yield func(*group) bool) {
	if m.ledger == nil {
		maps.Values(m.groups)(yield)
		return
	}
	m.ledger.rank()
	for e := range m.ledger.paged {
		if !yield(e.group) {
			return
		}
	}
}

// Summary stands for the checkpoint in the digests that replicas compare. It is nil unless there are many groups.
func (m *Machine) Summary() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.ledger
	if l == nil || len(l.entries) <= manyGroups || m.failed != nil {
		return nil
	}
	var b []byte
	for e := range l.unhashed.take() {
		b = putEntry(b[:0], e)
		sum := sha256.Sum256(b)
		hash := binary.BigEndian.Uint64(sum[:])
		l.hash, e.hash = l.hash-e.hash+hash, hash
	}
	return m.ttls.wrap(binary.BigEndian.AppendUint64(m.putFloor(nil), l.hash))
}

type oldestHeap []*entry

func (h oldestHeap) Len() int           { return len(h) }
func (h oldestHeap) Less(i, j int) bool { return h[i].oldest < h[j].oldest }

func (h oldestHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].rank, h[j].rank = i, j
}

func (h *oldestHeap) Push(x any) {
	e := x.(*entry)
	e.rank, *h = len(*h), append(*h, e)
}

func (h *oldestHeap) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return e
}
