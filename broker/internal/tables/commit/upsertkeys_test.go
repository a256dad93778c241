package commit

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/keyid"
	"github.com/flotilla-log/flotilla/broker/internal/tables/upsert"
)

const spellings = 24

// spelled returns one spelling of a key. Keys with one name differ by ten nanoseconds.
func spelled(name string, n, spelling int) string {
	at := fmt.Sprintf([]string{"10:00:00.%08dZ", "10:00:00.%08d0Z", "12:00:00.%08d+02:00"}[spelling%3], n)
	fields := []string{`{"field":"name","type":"string"}`,
		`{"field":"at","type":"string","name":"io.debezium.time.ZonedTimestamp"}`}
	members := []string{`"name":"` + name + `"`, `"at":"2024-01-01T` + at + `"`}
	f, m, space := spelling/3%2, spelling/6%2, "\t"[spelling/12:]
	return `{"schema":{"type":"struct","fields":[` + fields[f] + "," + fields[1-f] + `]},"payload":{` +
		members[m] + "," + space + members[1-m] + "}}"
}

func numbered(payload string) string {
	return `{"schema":{"type":"struct","fields":[{"field":"id","type":"int32"}]},"payload":` + payload + "}"
}

func inKeyedWorld(t *testing.T, partitions int, test func(*world)) {
	inUpsertWorld(t, partitions, func(w *world) {
		w.src.Columns = true
		test(w)
	})
}

func TestSpellingsInTwoPartitionsAreReported(t *testing.T) {
	for _, value := range []string{" v=2", ""} {
		inKeyedWorld(t, 2, func(w *world) {
			w.put(0, spelled("a", 1, 0)+value)
			w.start()
			w.expectHealthy(1, 0)
			w.put(1, spelled("a", 1, 1)+" v=1")
			w.pass(interval)
			w.expectWarning("have the same key")
			w.expectWarning("its spelling")
		})
	}
}

func TestAKeyThatDecodesToNullIsNoKey(t *testing.T) {
	inKeyedWorld(t, 1, func(w *world) {
		null, empty := numbered("null"), numbered(`{"id":null}`)
		w.put(0, null+" v=1", null+" v=2", null, empty+" v=3", empty+" v=4")
		w.start()
		w.requestReconversion()
		w.expectReconversion(0, 3, 4)
		w.expectLatest("- !v=1", "- !v=2", "- !", empty+" v=4")
		w.expectHealthy(5)
	})
}

func TestAnOlderTableIsRightOrAsksForARebuild(t *testing.T) {
	compact, spaced := numbered(`{"id":1}`), numbered("{\"id\":\t1}")
	for name, c := range map[string]struct {
		before, after string
		right         bool
	}{
		"plain keys":             {"a", "a", true},
		"one layout":             {spaced, spaced, true},
		"two layouts":            {spaced, compact, false},
		"an idle table of times": {spelled("a", 1, 0), "", false},
		"a null key":             {numbered("null"), compact, false},
	} {
		t.Run(name, func(t *testing.T) {
			inKeyedWorld(t, 1, func(w *world) {
				w.src.KeyIDs = false
				w.schemas.KeysUnknown.Store(c.before == numbered("null"))
				w.put(0, c.before+" v=1")
				w.commitAndEnd()
				w.src.KeyIDs = true
				w.schemas.KeysUnknown.Store(false)
				if c.after != "" {
					w.put(0, c.after+" v=2")
				}
				w.commitAndEnd()
				before, _ := w.table()
				w.commitAndEnd()
				if after, _ := w.table(); after.LastSequenceNumber != before.LastSequenceNumber {
					w.Error("the audit was repeated")
				}
				if !c.right {
					w.expectWarning("to rebuild the table")
					return
				}
				w.expectLatest(c.after + " v=2")
				w.expectHealthy(2)
			})
		})
	}
}

func TestATableWarnsBeforeItMayStoreItsKeys(t *testing.T) {
	inKeyedWorld(t, 1, func(w *world) {
		w.src.KeyIDs = false
		w.put(0, spelled("a", 1, 0)+" v=1")
		for range 2 {
			w.commitAndEnd()
			w.expectWarning("to rebuild the table")
		}
		m, _ := w.table()
		if columns.KeyID(m.Schema()) != 0 || strings.Contains(m.Properties[ProgressProperty], `"keys"`) {
			w.Errorf("the table has the schema %v and the properties %v", m.Schema(), m.Properties)
		}
	})
}

func TestTheCensusDecidesTheComparisonAndTheWarning(t *testing.T) {
	one, two := []string{"a"}, []string{"a", "b"}
	foreign, misfits := keyid.Census{Shapes: one, Foreign: 5, Varies: true}, keyid.Census{Misfits: 9, Undecoded: true}
	for name, c := range map[string]struct {
		results []keyid.Census
		want    upsert.Comparison
		warns   bool
	}{
		"foreign schemas":       {[]keyid.Census{foreign}, upsert.ByID, false},
		"times in strings":      {[]keyid.Census{{Shapes: one, Styles: 1, Fractions: []uint32{3, 4}}}, upsert.ByID, true},
		"then text":             {[]keyid.Census{foreign, {Undecoded: true}}, upsert.ByEither, true},
		"then numbers":          {[]keyid.Census{foreign, misfits}, upsert.ByBytes, true},
		"numbers that fit":      {[]keyid.Census{misfits, foreign}, upsert.ByBytes, false},
		"a subject's new field": {[]keyid.Census{{Shapes: two, Assumed: two}}, upsert.ByEither, false},
		"a subject's new scale": {[]keyid.Census{{Shapes: one, Assumed: two, Scales: two}}, upsert.ByID, true},
	} {
		u := upsertProgress{Keys: keyProgress{Identified: true, Column: 1}}
		for _, census := range c.results {
			u.acceptKeys(&convert.Result{Keys: census, KeysCounted: true, KeyIDs: true})
		}
		if got, doubt := u.Keys.comparison(), u.keyDoubt(); got != c.want || (doubt != "") != c.warns {
			t.Errorf("%s: the comparison is %d, and the doubt %q", name, got, doubt)
		}
	}
}

func TestTheRowsOfAnOlderLeaderAreComparedByTheirBytes(t *testing.T) {
	inKeyedWorld(t, 1, func(w *world) {
		a, b := numbered(`{"id":1}`), numbered(`{"id":2}`)
		w.put(0, a+" v=1")
		w.start()
		w.amendResults(func(r *convert.Result) {
			r.Keys, r.KeysCounted, r.KeyIDs = keyid.Census{}, false, false
			w.schemas.KeysUnknown.Store(false)
		})
		w.schemas.KeysUnknown.Store(true)
		w.put(0, a, b+" v=1")
		w.pass(interval)
		w.amendResults(func(*convert.Result) {})
		w.put(0, b+" v=2")
		w.pass(interval)
		w.expectLatest(b + " v=2")
		w.expectHealthy(4)

		w.put(0, numbered("{\"id\":\t2}"))
		w.pass(interval)
		w.expectLatest()
		w.expectWarning("a release that compared keys by their bytes")
	})
}

func TestReconversionRestoresNoDeletedKey(t *testing.T) {
	for _, unknown := range [][2]bool{{false, false}, {true, false}, {false, true}, {true, true}} {
		inKeyedWorld(t, 1, func(w *world) {
			w.startRepaired(0)
			for i, change := range []string{spelled("a", 1, 0) + " v?1", spelled("a", 1, 1)} {
				w.schemas.KeysUnknown.Store(unknown[i])
				w.put(0, change)
				w.pass(interval)
			}
			w.schemas.KeysUnknown.Store(false)
			w.requestReconversion()
			if unknown == [2]bool{} {
				w.expectReconversion(0, 0, 0)
				w.expectHealthy(2)
				return
			}
			w.expectReconversion(0, 1, 1)
			w.expectWarning("no known schema")
		})
	}
}

// frozenKeysFile is frozenFile for a table with flotilla.key_id. Never replace it after a release.
const frozenKeysFile = "testdata/upsert-level-12.zip"

var updateKeys = flag.Bool("update-keys", false, "write "+frozenKeysFile+"; never do that once it is released")

func TestTheFrozenKeyIDsContinue(t *testing.T) {
	history := func(w *world) {
		w.put(0, spelled("a", 1, 0)+" v=1", spelled("a", 2, 0)+" v=1", spelled("a", 3, 0)+" v=1")
	}
	if *updateKeys {
		inKeyedWorld(t, 1, func(w *world) {
			history(w)
			w.commitAndEnd()
			w.pack(frozenKeysFile)
		})
	}
	inKeyedWorld(t, 1, func(w *world) {
		history(w)
		w.thaw(frozenKeysFile)
		w.src.Settings.Maintenance = true
		w.put(0, spelled("a", 1, 23)+" v=2")
		w.start()
		w.pass(2 * time.Hour)
		w.expectSummary("total-delete-files", "0")
		w.put(0, spelled("a", 2, 1))
		w.pass(interval)
		w.expectLatest(spelled("a", 1, 23)+" v=2", spelled("a", 3, 0)+" v=1")
		w.expectHealthy(5)
	})
}
