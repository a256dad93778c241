package commit

import (
	"flag"
	"strings"
	"testing"
	"time"
)

// frozenUpsertFile is frozenFile for an upsert table. Never replace it after a release, and do not change
// frozenUpserts.
const frozenUpsertFile = "testdata/upsert-level-11.zip"

var updateUpserts = flag.Bool("update-upserts", false, "write "+frozenUpsertFile+"; never do that once it is released")

// frozenUpserts fills two logs, and calls commit wherever the frozen table has a commit.
func (w *world) frozenUpserts(commit func()) {
	w.withKeyPrefix("1/")
	w.putAt(0, 0, firstDay, "1/a v=1", "1/b v=1", "1/c v=1", "1/d v=1", "1/a v=2")
	w.put(1, "1/x v=1", "1/y v=1", "- v=1")
	commit()
	w.put(0, "1/b junk", "1/c", "1/never")
	w.put(1, "1/x v=2")
	commit()
}

func TestTheFrozenUpsertTableContinues(t *testing.T) {
	if *updateUpserts {
		inUpsertWorld(t, 2, func(w *world) {
			w.frozenUpserts(w.commitAndEnd)
			w.pack(frozenUpsertFile)
		})
	}
	inUpsertWorld(t, 2, func(w *world) {
		w.cfg.OrphanAge = 2 * time.Hour
		w.frozenUpserts(func() {})
		w.thaw(frozenUpsertFile)
		w.start()
		w.expectHealthy(8, 4)
		w.expectLatest("1/a v=2", "1/b !junk", "1/d v=1", "1/x v=2", "1/y v=1", "- !v=1")

		// These need the stored schema of the keys, and the stored removal file.
		w.withKeyPrefix("2/")
		w.put(0, "2/a v=3", "1/b v=2", "1/c v=2")
		w.put(1, "2/y", "1/never v=1")
		w.pass(interval)
		rows := []string{"2/a v=3", "1/b v=2", "1/c v=2", "1/d v=1", "1/x v=2", "1/never v=1", "- !v=1"}
		w.expectLatest(rows...)
		w.expectWarning("offset 7 of partition 0 and offset 5 of partition 1")
		if p := w.published(); p.Rows != int64(len(rows)) {
			w.Errorf("the progress is %+v", p)
		}

		w.set(func() { w.src.Settings.Maintenance, w.src.Settings.SnapshotRetention = true, time.Minute })
		w.pass(3 * w.cfg.OrphanAge)
		w.expectLatest(rows...)
		w.expectSummary("total-records", "7", "total-data-files", "2", "total-delete-files", "0")
		var stored []string
		_, files := w.table()
		for info, err := range files.List(w.Context()) {
			w.check(err)
			if strings.Contains(info.URI, "/data/") {
				stored = append(stored, info.URI)
			}
		}
		if len(stored) != 2 {
			w.Errorf("the store still has %q", stored)
		}
	})
}

const storedUpsertProgress = `{"version":2,"cluster_id":"one","topic_id":"01000000000000000000000000000000",` +
	`"positions":[[0]],"deletes":true,"upsert":{"partitions":1,"deleted":2,` +
	`"key_schemas":[{"prefix":"AAAAAAE=","encoding":"e"}],"removals":[{"name":"n","rows":3,"bytes":4}],` +
	`"keys":{"shapes":["s"],"layouts":[1],"varies":true,"styles":1,"fractions":[4],` +
	`"null":true,"assumed":["a"],"scales":["e"],"foreign":2,` +
	`"misfits":3,"undecoded":true,"undecoded_removal":true,"identified":true,"audited":true,"column":12,"doubted":true},` +
	`"caught_up":true,"conflict":[{"partition":0,"offset":5},{"partition":1,"offset":6}],"unreadable":true,` +
	`"compacted":true,"partly_truncated":true}}`

func TestTheUpsertProgressKeepsItsFormat(t *testing.T) {
	p, err := parseProgress(storedUpsertProgress)
	if err != nil || p.encode() != storedUpsertProgress {
		t.Errorf("got %s: %v", p.encode(), err)
	}
	for valid, invalid := range map[string]string{`"version":2`: `"version":1`, `"rows":3`: `"rows":-3`} {
		if _, err := parseProgress(strings.Replace(storedUpsertProgress, valid, invalid, 1)); err == nil {
			t.Errorf("%s is accepted", invalid)
		}
	}
}
