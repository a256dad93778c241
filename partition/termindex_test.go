package partition

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-log/flotilla/proto/record"
)

// letters lists a record under each byte of its key.
type letters struct{}

func (letters) AppendTerms(terms []uint64, r *record.Record) []uint64 {
	for i := range r.Key {
		terms = append(terms, xxhash.Sum64(r.Key[i:i+1]))
	}
	return terms
}

func TestEveryReplicaSearchesItsTerms(t *testing.T) {
	c := newCluster(t, 3, func(cfg *Config) {
		indexed(64)(cfg)
		cfg.Settings.KeyIndex, cfg.Settings.Terms = false, letters{}
	})
	var want []record.Offset
	for i := range 5 {
		others := slices.Repeat([]string{"ax", "bx"}, 20)
		c.mustAppend(keyedBatch(t, record.BuilderOptions{}, others...))
		batch := keyedBatch(t, record.BuilderOptions{Compression: record.LZ4}, "x", []string{"ab", "c"}[i%2])
		want = append(want, c.mustAppend(batch).BaseOffset+1)
	}
	query := TermQuery{To: want[len(want)-1] + 1, Limit: 10, Clauses: [][]uint64{
		letters{}.AppendTerms(nil, &record.Record{Key: []byte("ab")}), {xxhash.Sum64String("c")}}}
	search := func(r *Replica) (found []record.Offset, end record.Offset) {
		found, end, err := r.SearchTerms(t.Context(), query)
		if err != nil {
			t.Fatal(err)
		}
		return found, end
	}
	searchAll := func() {
		for _, n := range c.running() {
			c.eventually("a complete answer", func() bool {
				found, end := search(n.rep)
				covered, _ := slices.BinarySearch(want, end)
				if !slices.Equal(found, want[:covered]) {
					t.Fatalf("found %v before offset %d, of %v", found, end, want)
				}
				return end == query.To
			})
		}
	}
	searchAll()
	c.restartAll()
	searchAll()

	r := c.leader().rep
	dir := filepath.Join(r.cfg.Dir, termIndexDir)
	if _, err := r.cfg.FS.Stat(dir); err != nil {
		t.Fatal(err)
	}
	off := *r.settings.Load()
	off.Terms = nil
	r.UpdateSettings(off)
	c.eventually("the index is removed", func() bool {
		_, err := r.cfg.FS.Stat(dir)
		return err != nil
	})
	if _, end := search(r); end != query.From {
		t.Errorf("a replica without an index has answered up to %d", end)
	}
}

// The index begins after the eviction, because it may keep what it has listed of records that are archived later.
func TestTermIndexLeavesArchivedRecordsToTheReader(t *testing.T) {
	c, _ := tieredCluster(t, 1, indexed(16), func(cfg *Config) { cfg.Settings.KeyIndex = false })
	c.fillKeys(0, 60)
	r := c.offload()
	on := *r.settings.Load()
	on.Terms = letters{}
	r.UpdateSettings(on)
	last := c.mustAppend(keyedBatch(t, record.BuilderOptions{}, "x")).BaseOffset
	query := TermQuery{From: r.LocalStart(), To: last + 1, Limit: 10, Clauses: [][]uint64{{xxhash.Sum64String("x")}}}
	c.eventually("an answer for the local log", func() bool {
		found, end, err := r.SearchTerms(t.Context(), query)
		return err == nil && end == query.To && slices.Equal(found, []record.Offset{last})
	})
	c.eventually("a complete index", func() bool { return r.TermIndexStatus().Ready })
	query.From = 0
	if found, end, err := r.SearchTerms(t.Context(), query); err != nil || end != query.From {
		t.Errorf("archived records have the answer %v, up to offset %d: %v", found, end, err)
	}
}
