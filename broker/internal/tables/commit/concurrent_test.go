package commit

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
)

// interruptedFiles runs a function once, before the next manifest is written.
type interruptedFiles struct {
	format.Files
	next *atomic.Pointer[func()]
}

func (f interruptedFiles) Create(ctx context.Context, uri string, data []byte) error {
	if strings.HasSuffix(uri, ".avro") {
		interrupt := f.next.Swap(nil)
		if interrupt != nil {
			(*interrupt)()
		}
	}
	return f.Files.Create(ctx, uri, data)
}

// changeDuringACommit calls change while the committer writes the commit that would expire the first snapshot. No
// request may rely on the catalog to refuse it, because Java's catalogs do not check what the built-in one does.
func (w *world) changeDuringACommit(change func(first int64)) (first int64) {
	var next atomic.Pointer[func()]
	w.cfg.Open = func(location string) (format.Files, error) {
		files, err := w.house.Open(location)
		return interruptedFiles{files, &next}, err
	}
	w.cfg.OrphanAge = time.Hour
	w.src.Settings.Maintenance, w.src.Settings.SnapshotRetention = true, time.Minute
	w.put(0, "a v=1", "b v=1")
	w.start()
	m, _ := w.table()
	w.pass(4 * interval)
	w.put(0, "a v=2")
	w.pass(3 * interval)
	w.onCommit(func(call tableCall) (*format.Table, error) {
		table, err := call()
		if err != nil {
			w.Errorf("the commit was made for an earlier version: %v", err)
		}
		return table, err
	})
	next.Store(new(func() { change(m.Current().ID) }))
	w.put(0, "b v=2")
	w.pass(interval)
	w.expectHealthy(4)
	return m.Current().ID
}

func TestASnapshotThatIsRetainedDuringACommitKeepsItsRows(t *testing.T) {
	for name, retain := range map[string]func(int64) format.Update{
		"tag":    func(id int64) format.Update { return format.SetRef("r", format.Ref{SnapshotID: id, Type: "tag"}) },
		"branch": func(id int64) format.Update { return format.SetRef("r", format.Ref{SnapshotID: id, Type: "branch"}) },
		"gc":     func(int64) format.Update { return format.SetProperties(map[string]string{format.GCProperty: "false"}) },
	} {
		t.Run(name, func(t *testing.T) {
			inUpsertWorld(t, 1, func(w *world) {
				first := w.changeDuringACommit(func(first int64) { w.change(retain(first)) })
				w.pass(3 * w.cfg.OrphanAge)
				w.expectLatest("a v=2", "b v=2")
				m, files := w.table()
				then := *m
				then.Refs = map[string]format.Ref{format.MainBranch: {SnapshotID: first}}
				w.expectLatestIn(&then, files, []string{"a v=1", "b v=1"})
			})
		})
	}
}

func TestAnotherBranchTakesTheSequenceNumber(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		first := w.changeDuringACommit(func(int64) {
			m, files := w.table()
			s, err := snapshots.Append(w.Context(), files, m, nil, time.Now())
			w.check(err)
			w.change(format.AddSnapshot(s)[0], format.SetRef("audit", format.Ref{SnapshotID: s.ID, Type: format.Branch}))
		})
		w.expectLatest("a v=2", "b v=2")
		if m, _ := w.table(); m.SnapshotByID(first) != nil {
			w.Error("the second attempt has expired nothing")
		}
	})
}

func TestMergesThatKeepConflictingAreAWarning(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.src.Settings.Maintenance = true
		w.onCatalog = func(c *format.Commit, call tableCall) (*format.Table, error) {
			merges := func(u format.Update) bool { return u.Snapshot != nil && u.Snapshot.Summary["operation"] == "replace" }
			if c != nil && slices.ContainsFunc(c.Updates, merges) {
				return nil, format.ErrConflict
			}
			return call()
		}
		w.start()
		for range 20 {
			w.logs[0].Produce(0, "a=1")
			w.pass(interval)
		}
		w.pass(10 * time.Minute)
		w.expectHealthy(20)
		w.pass(30 * time.Minute)
		w.expectWarning("merging files")
		w.set(func() { w.onCatalog = nil })
		w.pass(10 * time.Minute)
		w.expectHealthy(20)
	})
}
