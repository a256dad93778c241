package metadata

import (
	"os"
	"testing"
)

// The fixture is a snapshot with the first half of a restore, and the entry of a retry with the second half.
func TestStoredRestoreCompletes(t *testing.T) {
	stored, err := os.Open("testdata/level-9-restoring.snapshot")
	if err != nil {
		t.Fatal(err)
	}
	defer stored.Close()
	f := newFSM()
	if err := f.Restore(stored); err != nil || !f.state.Load().AwaitsRestore() {
		t.Fatalf("the snapshot has %+v, error %v", f.state.Load().Restored, err)
	}
	entry, err := os.ReadFile("testdata/level-9-restoring.entry")
	if err != nil {
		t.Fatal(err)
	}
	e, cmd, err := decodeEnvelope(entry)
	if err != nil || e.RetryAfter != 7 {
		t.Fatalf("the entry is a retry after %d, error %v", e.RetryAfter, err)
	}
	err = applyEntries(t, f, cmd)
	if s := f.state.Load(); err != nil || s.AwaitsRestore() || s.TopicCount() != 1 || s.GroupCount() != 5 {
		t.Errorf("restored %d topics and %d groups, error %v", s.TopicCount(), s.GroupCount(), err)
	}
}
