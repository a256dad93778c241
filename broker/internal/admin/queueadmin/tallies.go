package queueadmin

import (
	"sync"
	"time"
)

const (
	// rereadBytesPerSecond bounds how fast the counts read one target that keeps changing.
	rereadBytesPerSecond = 32 << 10
	// tallyAgeMax is how long the count of a target is kept that seems unchanged.
	tallyAgeMax = 10 * time.Minute
	// keptBytesMax bounds the memory of one Tallies.
	keptBytesMax = 4 << 20
	// keptOverhead is about the memory of a tally, and of each of its origins, without the names.
	keptOverhead = 128
)

// Tallies keeps the counts of dead-letter targets between calls, so that a page or command that is repeated neither
// reads them again nor uses up its caller's fetch quota. All users share the counts, and each call checks Read on a
// target before it uses one. The zero value is ready, and safe for concurrent use.
type Tallies struct {
	mu    sync.Mutex
	kept  map[tallyKey]*tally // a tally does not change once it is here
	bytes int
}

// tallyKey has the topic's ID, which differs between tenants and from that of an earlier topic with the name.
type tallyKey struct {
	topicID [16]byte
	isQueue bool
}

// extent summarises a target without reading its messages. It almost always changes when they do.
type extent struct {
	messages int64
	// oldest is the timestamp of a queue's oldest message, and the sum of the start offsets of another topic.
	oldest int64
}

// serves reports whether a tally can stand for its target, which now has that extent.
func (t *tally) serves(current extent, now time.Time) bool {
	age := now.Sub(t.readAt)
	if t.extent == current {
		return age < tallyAgeMax
	}
	return age < time.Duration(min(t.bytes, tallyBytes))*time.Second/rereadBytesPerSecond
}

func (t *tally) memory() int {
	n := keptOverhead
	for o := range t.byOrigin {
		n += keptOverhead + len(o.amqpQueue) + len(o.topic) + len(o.subscription)
	}
	return n
}

func (ts *Tallies) get(key tallyKey) *tally {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.kept[key]
}

// put replaces the tally of a target, or removes it if t is nil. It evicts arbitrary others to make room.
func (ts *Tallies) put(key tallyKey, t *tally) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.remove(key)
	if t == nil {
		return
	}
	size := t.memory()
	if size > keptBytesMax {
		return
	}
	for other := range ts.kept {
		if ts.bytes+size <= keptBytesMax {
			break
		}
		ts.remove(other)
	}
	if ts.kept == nil {
		ts.kept = map[tallyKey]*tally{}
	}
	ts.kept[key] = t
	ts.bytes += size
}

func (ts *Tallies) remove(key tallyKey) {
	if t := ts.kept[key]; t != nil {
		ts.bytes -= t.memory()
		delete(ts.kept, key)
	}
}
