package commit

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
)

// startWithHistory makes three snapshots, which the topic's settings keep for a minute.
func (w *world) startWithHistory() []format.Snapshot {
	w.cfg.OrphanAge = time.Hour
	w.src.Settings.Maintenance, w.src.Settings.SnapshotRetention = true, time.Minute
	w.start()
	for range 3 {
		w.logs[0].Produce(0, "a=1")
		w.pass(interval)
	}
	w.expectHealthy(3)
	m, _ := w.table()
	return m.Snapshots
}

// No requirement of a commit covers properties, so only a fresh load can notice them.
func TestRetentionThatIsSetDuringARoundHolds(t *testing.T) {
	for property, value := range map[string]string{
		format.GCProperty: "false", format.SnapshotAgeProperty: "86400000", format.SnapshotCountProperty: "10",
	} {
		inWorld(t, 1, func(w *world) {
			history := w.startWithHistory()
			w.pass(4 * interval)
			w.set(func() {
				w.onConvert = func(_ int32, call func() (*convert.Result, error)) (*convert.Result, error) {
					<-time.After(time.Second)
					w.change(format.SetProperties(map[string]string{property: value}))
					return call()
				}
			})
			w.logs[0].Produce(0, "a=1")
			w.pass(3 * time.Hour)
			w.expectHealthy(4)
			m, files := w.table()
			for _, s := range history {
				_, err := snapshots.Manifests(w.Context(), files, &s)
				if err != nil || m.SnapshotByID(s.ID) == nil {
					w.Errorf("with %s, snapshot %d is gone: %v", property, s.SequenceNumber, err)
				}
			}

			w.change(format.RemoveProperties(property))
			w.pass(time.Hour)
			if m, _ := w.table(); len(m.Snapshots) != 1 {
				w.Errorf("without %s, %d snapshots stay", property, len(m.Snapshots))
			}
		})
	}
}

func TestMalformedRetentionIsAWarning(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		history := w.startWithHistory()
		w.change(format.SetProperties(map[string]string{format.SnapshotAgeProperty: "7d"}))
		w.pass(time.Hour)
		w.expectWarning(format.SnapshotAgeProperty)
		if m, _ := w.table(); m.SnapshotByID(history[0].ID) == nil {
			w.Error("a snapshot has expired")
		}
	})
}

func TestTheMetadataLogIsAsLongAsTheTableSays(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.start()
		for range 20 {
			w.change(format.SetProperties(map[string]string{format.PreviousVersionsProperty: "15"}))
			w.addSnapshot()
		}
		if m, _ := w.table(); len(m.MetadataLog) != 15 {
			w.Errorf("the log has %d files", len(m.MetadataLog))
		}
	})
}
