package queue

import (
	"testing"
	"time"
)

func TestPurgeIDIsRemembered(t *testing.T) {
	others := func(n int) (events []Event) {
		for i := range n {
			events = append(events, &Purge{Group: "other", Call: PurgeCall{ID: uint64(100 + i)}})
		}
		return events
	}
	for name, tc := range map[string]struct {
		between []Event
		purges  bool
	}{
		"at once":          {},
		"after a seek":     {between: []Event{&Seek{}}},
		"after a drop":     {between: []Event{&Forget{}}},
		"at the limit":     {between: others(purgesMax - 1)},
		"beyond the limit": {between: others(purgesMax), purges: true},
	} {
		m, restored := NewMachine(nil), NewMachine(nil)
		m.Apply(encoded(&Purge{Call: PurgeCall{ID: 7, Partitions: 2}}), time.UnixMilli(1), 1) // of an empty queue
		m.Apply(encoded(tc.between...), time.UnixMilli(2), 2)
		b, err := m.Checkpoint()
		if err == nil {
			err = restored.Restore(b)
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		retry := PurgeCall{ID: 7, Partitions: 3}
		restored.Apply(encoded(&Purge{UpTo: 5, Call: retry}), time.UnixMilli(3), 3)
		if purged := restored.Unsettled() == 5; purged != tc.purges {
			t.Errorf("%s: the retry purged: %v, want %v", name, purged, tc.purges)
		}
		if first := restored.firstPurge(retry); !tc.purges && first.Partitions != 2 {
			t.Errorf("%s: the purge covers %d partitions, want 2", name, first.Partitions)
		}
	}
}
