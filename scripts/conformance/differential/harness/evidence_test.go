package harness

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// deleting is a session that answers wrongly, and deletes its data when it is closed.
type deleting struct{ file string }

func (deleting) Do(Call) []string { return []string{"wrong"} }
func (d deleting) Close()         { _ = os.Remove(d.file) }

func TestAFailedReplayKeepsTheDataThatItsSessionDeletes(t *testing.T) {
	data := t.TempDir()
	KeepOnFailure(t, "data", data)
	r := newExplorer(func(*Server) Session {
		session := deleting{filepath.Join(data, "queue")}
		if err := os.WriteFile(session.file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		return session
	}).flotilla
	r.evidenceDir = t.TempDir()
	scenarios, err := parse("== s\nsee\n= right")
	if err != nil {
		t.Fatal(err)
	}
	for i := range mostEvidence + 1 {
		err := r.replay(t.Context(), scenarios[0], func(d Difference) { t.Error(d) })
		if err == nil || strings.Contains(err.Error(), "evidence is in "+r.evidenceDir) != (i < mostEvidence) {
			t.Errorf("failure %d: %v", i+1, err)
		}
	}
	for _, name := range []string{"report.txt", "data/queue"} {
		if kept, _ := filepath.Glob(filepath.Join(r.evidenceDir, "s-*", name)); len(kept) != mostEvidence {
			t.Errorf("the copies of %s are %q", name, kept)
		}
	}
}
