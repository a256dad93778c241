package mirroring

import (
	"iter"
	"math/rand/v2"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
)

const (
	// JournalBytes bounds a Journal. Each item counts as its name and journalOverhead.
	JournalBytes    = 8 << 20
	journalOverhead = 96
)

// Journal lists the items that have changed since the first export, so that later exports can leave out the others.
// It is not replicated. When it is full it stops, and the next export starts another. The zero value is stopped.
type Journal struct {
	mu       sync.Mutex
	id       uint64
	revision uint64
	changed  map[state.Item]uint64 // has the revision of each item's last change; nil while stopped
	bytes    int
}

// Record takes the items that a batch has touched. The caller holds the state's write lock.
func (j *Journal) Record(items []state.Item) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.changed == nil {
		return
	}
	j.revision++
	for _, item := range items {
		if j.changed[item] == 0 {
			j.bytes += journalOverhead + len(item.Name)
		}
		if j.bytes > JournalBytes {
			j.changed, j.bytes = nil, 0
			return
		}
		j.changed[item] = j.revision
	}
}

// Stop frees the memory, and makes all marks useless.
func (j *Journal) Stop() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.changed, j.bytes = nil, 0
}

// Bytes estimates the memory in use.
func (j *Journal) Bytes() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return int64(j.bytes)
}

// mark starts the journal if it has stopped. fingerprint stands for the other inputs of an export.
func (j *Journal) mark(fingerprint uint64) Mark {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.changed == nil {
		j.id, j.changed = rand.Uint64(), map[state.Item]uint64{}
	}
	return Mark{Epoch: j.id ^ fingerprint, Revision: j.revision}
}

// since yields the items that have changed after a mark. ok is false if the journal cannot tell.
func (j *Journal) since(old Mark, fingerprint uint64) (_ iter.Seq[state.Item], ok bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	changed := j.changed // only Record writes to the map, and the caller holds the state's read lock
	return func(yield func(state.Item) bool) {
		for item, revision := range changed {
			if revision > old.Revision && !yield(item) {
				return
			}
		}
	}, changed != nil && old.Epoch == j.id^fingerprint && old.Revision <= j.revision
}
