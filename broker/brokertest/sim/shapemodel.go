package sim

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/proto/record"
)

// shapeModel is what a partition must contain, given what was written to it.
type shapeModel struct {
	compacts, expires bool      // the settings may allow compaction, or retention, at some time
	acked             []written // by offset
	unknown           []written // may be stored, at any offset
}

type written struct {
	record.Record
	restamped bool // the leader may have replaced the timestamp
}

// sameBytes tells null from empty.
func sameBytes(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

func (w written) matches(r record.Record) bool {
	return sameBytes(w.Key, r.Key) && sameBytes(w.Value, r.Value) && (w.restamped || w.Timestamp == r.Timestamp) &&
		slices.EqualFunc(w.Headers, r.Headers, func(a, b record.HeaderField) bool {
			return a.Key == b.Key && sameBytes(a.Value, b.Value)
		})
}

func describe(r record.Record) string {
	return fmt.Sprintf("offset %d (key %#v of %d bytes, value %#v of %d bytes, %d headers, timestamp %d)", r.Offset,
		r.Key[:min(len(r.Key), 4)], len(r.Key), r.Value[:min(len(r.Value), 4)], len(r.Value), len(r.Headers), r.Timestamp)
}

// checkRead verifies that records are in order, and exactly as they were written.
func (m *shapeModel) checkRead(records []record.Record) error {
	for i, r := range records {
		at, acked := slices.BinarySearchFunc(m.acked, r.Offset,
			func(w written, o record.Offset) int { return int(w.Offset - o) })
		switch {
		case i > 0 && r.Offset <= records[i-1].Offset:
			return fmt.Errorf("out of order: offset %d follows %d", r.Offset, records[i-1].Offset)
		case acked && !m.acked[at].matches(r):
			return fmt.Errorf("changed: %s was written as %s", describe(r), describe(m.acked[at].Record))
		case !acked && !slices.ContainsFunc(m.unknown, func(w written) bool { return w.matches(r) }):
			return fmt.Errorf("unexpected: %s was refused, or never written there", describe(r))
		}
	}
	return nil
}

// checkLog is checkRead for a whole log. It also verifies that only retention and compaction have removed records.
func (m *shapeModel) checkLog(start record.Offset, records []record.Record) error {
	if start > 0 && !m.expires {
		return fmt.Errorf("lost: the log starts at %d without retention", start)
	}
	present, overwritten := map[record.Offset]bool{}, map[string]bool{}
	for _, r := range records {
		present[r.Offset] = true
	}
	for _, w := range m.unknown {
		overwritten[string(w.Key)] = true
	}
	for _, w := range slices.Backward(m.acked) {
		removable := m.compacts && (w.Key == nil || w.Value == nil || overwritten[string(w.Key)])
		if w.Offset >= start && !present[w.Offset] && !removable {
			return fmt.Errorf("lost: %s", describe(w.Record))
		}
		if w.Key != nil {
			overwritten[string(w.Key)] = true
		}
	}
	return m.checkRead(records)
}

// checkNewest verifies that no key has an older value than the last one written, as it would if a tombstone were
// removed too early. The log must not have changed while it was read.
func (m *shapeModel) checkNewest(records []record.Record) error {
	newest := map[string]record.Record{}
	for _, r := range records {
		if r.Key != nil {
			newest[string(r.Key)] = r
		}
	}
	for _, w := range m.acked {
		if r := newest[string(w.Key)]; w.Key != nil && r.Value != nil && r.Offset < w.Offset {
			return fmt.Errorf("resurrected: %s was replaced by %s", describe(r), describe(w.Record))
		}
	}
	return nil
}
