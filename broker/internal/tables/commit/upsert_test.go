package commit

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert/converttest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit/edittest"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots"
	"github.com/flotilla-log/flotilla/broker/internal/tables/snapshots/snapshotstest"
	"github.com/flotilla-log/flotilla/proto/record"
)

func inUpsertWorld(t *testing.T, partitions int, test func(*world)) {
	inWorld(t, partitions, func(w *world) {
		w.src.Settings.Upsert, w.src.KeyIDs = true, true
		test(w)
	})
}

// put appends a batch. A change is "KEY VALUE", or "KEY" for a tombstone. The key "-" is null.
func (w *world) put(partition int, changes ...string) { w.putAt(partition, 0, secondDay, changes...) }

func (w *world) putAt(partition int, producer int64, at time.Time, changes ...string) record.Offset {
	opts := record.BuilderOptions{ProducerID: producer}
	if producer > 0 {
		opts.Attributes = record.Transactional
	}
	b := record.NewBuilder(opts)
	for _, change := range changes {
		r := record.Record{Timestamp: at.UnixMilli()}
		key, value, hasValue := strings.Cut(change, " ")
		if key != "-" {
			r.Key = []byte(key)
		}
		if hasValue {
			r.Value = []byte(value)
		}
		w.check(b.Append(r))
	}
	batch, err := b.Build()
	w.check(err)
	return w.logs[partition].Append(batch)
}

// changeOf describes a row in the form that put takes.
func changeOf(row edittest.Row) string {
	r := converttest.RowOf(row.Columns)
	if r.Flotilla["key"] == nil {
		return "- " + r.Value
	}
	return fmt.Sprintf("%s %s", r.Flotilla["key"], r.Value)
}

func (w *world) expectLatest(want ...string) {
	w.Helper()
	m, files := w.table()
	w.expectLatestIn(m, files, want)
}

func (w *world) expectLatestIn(m *format.Metadata, files format.Files, want []string) {
	w.Helper()
	rows, err := edittest.LiveRows(w.Context(), files, m)
	w.check(err)
	var got []string
	for _, row := range rows {
		got = append(got, changeOf(row))
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		w.Fatalf("the table has the rows\n%q, and not\n%q. The progress is %+v", got, want, w.published())
	}
}

// expectSummary takes keys and values in turn.
func (w *world) expectSummary(pairs ...string) {
	w.Helper()
	m, _ := w.table()
	for pair := range slices.Chunk(pairs, 2) {
		if summary := m.Current().Summary; summary[pair[0]] != pair[1] {
			w.Fatalf("the summary is %v, and want %v", summary, pair)
		}
	}
}

// amendResults changes what brokers answer.
func (w *world) amendResults(amend func(*convert.Result)) {
	w.set(func() {
		w.onConvert = func(_ int32, call resultCall) (*convert.Result, error) {
			result, err := call()
			if err == nil {
				amend(result)
			}
			return result, err
		}
	})
}

func TestUpsertsKeepTheLatestRecordOfEachKey(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		w.put(0, "a v=1", "b v=1", "c v=1", "d v=1", " v=1", "unknown")
		w.start()
		w.expectSummary("operation", "append")

		// Neither the log nor the timestamps have a say.
		w.logs[0].Trim(6)
		w.putAt(0, 0, firstDay, "a v=2", "a v=3", "b", "c junk", " v=2", "e v=1", "e", "f", "f v=1",
			"- v=1", "- v=1", "-")
		w.putAt(0, 7, firstDay, "d", "a v=4")
		w.logs[0].End(7, false)
		w.pass(interval)
		w.expectLatest("a v=3", "c !junk", "d v=1", " v=2", "f v=1", "- !v=1", "- !v=1", "- !")
		w.expectSummary("operation", "overwrite", "added-position-deletes", "6", "total-position-deletes", "6")
		w.expectHealthy(21)
		if p := w.published(); p.Rows != 8 || p.ErrorRows != 4 || *p.Upserts != (Upserts{Deleted: 6}) {
			w.Errorf("the progress is %+v with %+v", p, p.Upserts)
		}

		w.put(0, "d", "c v=2")
		w.pass(interval)
		w.expectLatest("a v=3", "c v=2", " v=2", "f v=1", "- !v=1", "- !v=1", "- !")
		w.expectSummary("deleted-data-files", "1", "total-delete-files", "1", "total-position-deletes", "3")
	})
}

func TestATableKeepsItsKind(t *testing.T) {
	for upsert, want := range map[bool]struct {
		rows             []string
		warning, version string
	}{
		false: {[]string{"a v=1", "a v=2"}, "stays append-only", `{"version":1,`},
		true:  {[]string{"a v=2"}, "keeps one row per key", `{"version":2,`},
	} {
		inWorld(t, 1, func(w *world) {
			w.src.Settings.Upsert = upsert
			w.start()
			w.set(func() { w.src.Settings.Upsert = !upsert })
			w.put(0, "a v=1", "a v=2")
			w.pass(interval)
			w.expectLatest(want.rows...)
			w.expectWarning(want.warning)
			if m, _ := w.table(); !strings.HasPrefix(m.Properties[ProgressProperty], want.version) {
				w.Errorf("the property is %s", m.Properties[ProgressProperty])
			}
		})
	}
}

func TestAnUpsertTableRefusesTheRowsOfAnOlderBroker(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		w.amendResults(func(r *convert.Result) { r.Upsert = false })
		w.put(0, "a v=1")
		w.start()
		w.expectProblem("does not support iceberg.upsert")
		w.expectLatest()
	})
}

func TestARollbackOfDeletesStopsTheTable(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		w.put(0, "a v=1", "b v=1")
		w.start()
		before, _ := w.table()
		w.put(0, "a")
		w.pass(interval)
		w.change(format.SetRef(format.MainBranch, before.Refs[format.MainBranch]))
		w.put(0, "b v=2")
		w.pass(interval)
		if p := w.published(); !strings.Contains(p.Stopped, "rolled the table back") {
			w.Errorf("the progress is %+v", p)
		}
	})
}

func TestAnUpsertTableSaysWhatItCannotKnow(t *testing.T) {
	for name, c := range map[string]struct {
		cause   func(*world)
		warning string
		rows    []string
	}{
		"a row in another partition": {func(w *world) { w.put(1, "a v=2") },
			"offset 0 of partition 0 and offset 0 of partition 1 have the same key", []string{"a v=1", "a v=2"}},
		"a tombstone in another partition": {func(w *world) { w.put(1, "a") }, "same key", []string{"a v=1"}},
		"a tombstone long before the row of a lagging partition": {func(w *world) {
			w.put(0, "gone0 v=1")
			w.logs[0].Fail(errInjected)
			for i := range removalFilesMax + 3 {
				w.put(1, fmt.Sprint("gone", i))
				w.pass(interval)
			}
			w.logs[0].Fail(nil)
		}, "same key", []string{"a v=1", "gone0 v=1"}},
		"added partitions": {(*world).grow, "grown from 2 to 3", []string{"a v=1"}},
		"a gap": {func(w *world) {
			w.put(0, "a")
			w.logs[0].Trim(2)
		}, "deleted before the table had them", []string{"a v=1"}},
		"a gap besides added partitions": {func(w *world) {
			w.put(0, "a")
			w.logs[0].Trim(2)
			w.grow()
		}, "for each partition; also, records were deleted", []string{"a v=1"}},
		"a compacted tombstone": {func(w *world) {
			w.put(0, "a")
			w.logs[0].Compact(func(record.Offset) bool { return true })
		}, "compacted before the table had them", []string{"a v=1"}},
		"an unreadable batch": {func(w *world) {
			w.amendResults(func(r *convert.Result) { r.Ranges[0].Unreadable = true })
		}, "could not be read", []string{"a v=1"}},
		"a truncation": {func(w *world) {
			w.put(1, "b v=1")
			w.amendResults(func(r *convert.Result) { r.Ranges[0].TruncatedTo = min(r.Ranges[0].First, 1) })
			w.pass(interval)
			w.amendResults(func(*convert.Result) {})
		}, "only the rows of its own partition", []string{"b v=1"}},
		"another encoding of keys": {func(w *world) {
			w.amendResults(func(r *convert.Result) {
				r.KeySchemas = []convert.KeySchema{{Encoding: "x"}, {Encoding: "y"}}
			})
		}, "schema of the keys has changed", []string{"a v=1"}},
	} {
		t.Run(name, func(t *testing.T) {
			inUpsertWorld(t, 2, func(w *world) {
				w.put(0, "a v=1")
				kill := w.start()
				w.expectHealthy(1, 0)
				c.cause(w)
				w.put(0, "unknown")
				w.pass(2 * interval)
				kill()
				w.start()
				w.expectWarning(c.warning)
				w.expectLatest(c.rows...)
				if !w.published().Upserts.Uncertain {
					w.Error("the table does not count as uncertain")
				}
			})
		})
	}
}

func TestPartitionsThatPrecedeAllRecordsCauseNoWarning(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		w.start()
		w.grow()
		w.put(1, "a v=1")
		w.pass(interval)
		w.expectHealthy(0, 1)
	})
}

func TestEarlierCompactionAndRecoveriesCauseNoWarning(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		w.put(0, "a v=1", "a v=2")
		w.logs[0].Compact(func(o record.Offset) bool { return o == 0 })
		w.start()
		w.logs[0].Jump()
		w.put(0, "a v=3")
		w.pass(interval)
		w.expectLatest("a v=3")
		w.expectHealthy(record.RecoveryGap + 3)
	})
}

// slowFiles takes a second for each read of a Parquet file.
type slowFiles struct{ format.Files }

func (f slowFiles) Open(ctx context.Context, uri string, offset, length int64) (io.ReadCloser, error) {
	if strings.HasSuffix(uri, ".parquet") {
		<-time.After(time.Second)
	}
	return f.Files.Open(ctx, uri, offset, length)
}

func TestASlowCommitSharesItsWorker(t *testing.T) {
	const days = 40
	inUpsertWorld(t, 1, func(w *world) {
		w.cfg.Budget = convert.NewBudget(1, 256<<20)
		var want, tombstones []string
		for day := range days {
			kept, removed := fmt.Sprintf("a%d v=1", day), fmt.Sprint("b", day)
			w.putAt(0, 0, firstDay.AddDate(0, 0, -day), kept, kept, removed+" v=1")
			want, tombstones = append(want, kept), append(tombstones, removed)
		}
		w.commitAndEnd()
		w.cfg.Open = func(location string) (format.Files, error) {
			files, err := w.house.Open(location)
			return slowFiles{files}, err
		}
		w.put(0, tombstones...)
		w.start()
		for range 3 * days {
			began := time.Now()
			worker, err := w.cfg.Budget.Converter(w.Context())
			w.check(err)
			worker.Release()
			if waited := time.Since(began); waited > 5*searchTurn/2 {
				w.Errorf("another table has waited for %v", waited)
			}
			w.pass(time.Second)
		}
		w.expectLatest(want...)
	})
}

// withKeyPrefix makes brokers report a schema of keys. All have one encoding.
func (w *world) withKeyPrefix(prefix string) {
	w.amendResults(func(r *convert.Result) {
		r.KeySchemas = []convert.KeySchema{{Prefix: []byte(prefix), Encoding: "e"}}
	})
}

func TestAKeySurvivesANewSchemaID(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		w.withKeyPrefix("1/")
		w.put(0, "1/a v=1", "1/b v=1", "1/c v=1", "a v=1")
		w.start()
		w.withKeyPrefix("22/")
		w.put(0, "22/a v=2", "22/b")
		w.pass(interval)
		w.expectLatest("22/a v=2", "1/c v=1", "a v=1")
		w.expectHealthy(6)
	})
}

func TestDeletesFollowARewriteDuringTheCommit(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		w.put(0, "a v=1", "b v=1", "c v=1", "d v=1")
		w.start()
		other := newEngine(w, 1)
		w.onCommit(func(call tableCall) (*format.Table, error) {
			w.onCommit(nil)
			if !other.commit(other.rewriteData) {
				w.Error("the rewrite has failed")
			}
			return call()
		})
		w.put(0, "a v=2", "c")
		w.pass(interval)
		w.expectLatest("a v=2", "b v=1", "d v=1")
		m, files := w.table()
		_, deletes, err := edittest.Entries(w.Context(), files, m)
		if err != nil || len(deletes) != 1 || !strings.Contains(deletes[0].Target(), "/engine-") {
			w.Errorf("the delete files are %+v: %v", deletes, err)
		}
	})
}

func TestMaintenanceRemovesTheDeletesThatARewriteHasLeft(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		w.src.Settings.Maintenance, w.cfg.MaintainEvery = true, time.Minute
		w.put(0, "a v=1", "b v=1", "a v=2")
		w.start()
		other := newEngine(w, 1)
		other.commit(other.rewriteData)
		w.expectSummary("total-records", "2", "total-delete-files", "1")
		w.pass(2 * time.Minute)
		w.expectSummary("operation", "replace", "total-delete-files", "0")
		w.expectLatest("a v=2", "b v=1")
	})
}

func TestEqualityDeletesPreventFolding(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		w.src.Settings.Maintenance = true
		w.put(0, "a v=1", "b v=1")
		w.start()
		m, files := w.table()
		kept, err := snapshots.Manifests(w.Context(), files, m.Current())
		w.check(err)
		deletes := snapshotstest.ForeignFile(m, iceberg.EntryContentEqDeletes, m.Location+"/data/equal", 1, 1)
		w.change(snapshotstest.ForeignSnapshot(w, files, m, kept, deletes)...)
		w.put(0, "a")
		w.pass(interval)
		w.expectWarning("equality deletes")
		w.expectSummary("total-records", "2", "total-position-deletes", "1", "total-equality-deletes", "1")
	})
}

func TestMaintenanceBoundsTheFilesOfAnUpsertTable(t *testing.T) {
	inUpsertWorld(t, 1, func(w *world) {
		w.src.Settings.Maintenance, w.cfg.MaintainEvery = true, 24*time.Hour
		w.start()
		want := []string{"hot v=1"}
		for i := range 3 * foldAfterCommits {
			pair := []string{fmt.Sprintf("a%d v=1", i), fmt.Sprintf("b%d v=1", i)}
			want = append(want, pair...)
			w.put(0, append(pair, "hot v=1")...)
			w.pass(interval)
		}
		w.expectLatest(want...)
		if n := len(w.dataFiles()); n > foldAfterCommits {
			w.Errorf("the table has %d data files", n)
		}
	})
}
