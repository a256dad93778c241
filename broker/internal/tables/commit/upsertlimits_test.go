package commit

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// slowDeletes lets each delete file take as long as thousands do in a real store.
type slowDeletes struct{ format.Files }

func (f slowDeletes) Create(ctx context.Context, uri string, data []byte) error {
	if strings.HasSuffix(uri, "-deletes.parquet") {
		<-time.After(upsertStepMax / 3)
	}
	return f.Files.Create(ctx, uri, data)
}

func TestACommitMayDeleteFromManyFiles(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		w.cfg.Open = func(location string) (format.Files, error) {
			files, err := w.house.Open(location)
			return slowDeletes{files}, err
		}
		var want []string
		for day := range 4 {
			change := fmt.Sprint(day, " v=1")
			w.putAt(0, 0, firstDay.AddDate(0, 0, -day), change, change)
			want = append(want, change)
		}
		w.start()
		w.pass(3 * upsertStepMax)
		w.expectLatest(want...)
	})
}

func TestThePoolCountsWhatACommitHoldsBeyondItsShare(t *testing.T) {
	const share = 32 << 20
	inUpsertWorld(t, 1, func(w *world) {
		w.cfg.Budget = convert.NewBudget(1, 2*share)
		w.cfg.Open = func(location string) (format.Files, error) {
			files, err := w.house.Open(location)
			return slowDeletes{files}, err
		}
		w.put(0, "a v=1", "a v=2")
		w.start()
		w.pass(upsertStepMax / 6)
		during, _ := w.cfg.Budget.Usage()
		w.pass(upsertStepMax)
		w.expectLatest("a v=2")
		if after, _ := w.cfg.Budget.Usage(); during%share == 0 || after%share != 0 {
			w.Errorf("%d bytes are in use during the commit, and %d after it", during, after)
		}
	})
}

// The commits between two runs of maintenance add more files than one run merges.
func TestMaintenanceKeepsUpWithManyPartitions(t *testing.T) {
	const days = 36
	inUpsertWorld(t, 1, func(w *world) {
		w.src.Settings.Maintenance, w.cfg.MaintainEvery = true, 24*time.Hour
		w.start()
		for i := range foldAfterCommits {
			for day := range days {
				w.putAt(0, 0, firstDay.AddDate(0, 0, -day), fmt.Sprintf("%d.%d v=1", i, day))
			}
			w.pass(interval)
		}
		w.pass(time.Minute)
		w.expectSummary("total-records", fmt.Sprint(days*foldAfterCommits), "total-data-files", fmt.Sprint(days))
	})
}

func TestKeysWithUnknownSchemaIDs(t *testing.T) {
	// Each commit has the same key with a schema ID. The registry lacks the schema of a negative one at that time.
	for _, c := range []struct {
		ids       []int
		uncertain bool
	}{
		{[]int{1, -2}, true}, {[]int{1, -2, 2}, true}, {[]int{-1, 2}, true}, {[]int{-1, -2, 1}, true},
		{[]int{-1, 1, 2}, false},
		{[]int{-1, -2, -3}, false}, // These may be big-endian numbers.
	} {
		inUpsertWorld(t, 1, func(w *world) {
			w.src.Columns = true
			w.start()
			for _, id := range c.ids {
				prefix := string([]byte{0, 0, 0, 0, byte(max(id, -id))})
				if id > 0 {
					w.withKeyPrefix(prefix)
				}
				w.put(0, prefix+"a v=1")
				w.pass(interval)
			}
			if p := w.published(); p.Upserts.Uncertain != c.uncertain {
				w.Errorf("after the IDs %v, the table has %d rows and the warning %q", c.ids, p.Rows, p.Warning)
			}
		})
	}
}
