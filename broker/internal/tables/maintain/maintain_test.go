package maintain

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

func TestEverySnapshotKeepsItsRows(t *testing.T) {
	specs := []string{"day(flotilla.timestamp)", "n", "hour(flotilla.timestamp), bucket(2, n)", ""}
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			tb := newTable(t, specs[seed])
			kind, more, merges, deleted := typed.Int, 0, 0, 0
			for range 60 {
				tb.now = tb.now.Add(time.Duration(random.IntN(25)) * time.Minute)
				switch step := random.IntN(20); {
				case step < 10:
					tb.append(random.IntN(12))
				case step < 11: // The files are written before the schema and the spec change, and committed after.
					files := tb.write(5)
					kind, more = typed.Long, more+1
					tb.evolve(rowType(kind, more))
					tb.partitionBy(specs[random.IntN(len(specs))])
					tb.add(files)
				case step < 12: // These commits are lost.
					tb.write(3)
					must(Compact(t.Context(), tb.cfg, tb.Metadata))
				case step < 15:
					if tb.compact() {
						merges++
					}
				case step < 18:
					tb.expire(time.Duration(random.IntN(120)) * time.Minute)
				default:
					deleted += tb.removeOrphans()
					if needed, stored := tb.check(), tb.stored(); !maps.Equal(needed, stored) {
						t.Fatalf("the store has %d files, and the table needs %d", len(stored), len(needed))
					}
				}
				tb.check()
			}
			if merges == 0 || deleted == 0 {
				t.Errorf("there were %d merges and %d deletions", merges, deleted)
			}
		})
	}
}
