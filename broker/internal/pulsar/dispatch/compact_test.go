package dispatch

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Whatever the limit, the visible messages give the same table as all messages.
func TestCompactionKeepsTheTable(t *testing.T) {
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 0))
		log := make([]record.Record, 40)
		k := &keeper{limit: rng.IntN(12), latest: map[keyDigest]record.Offset{}}
		reached := record.Offset(len(log))
		for i := range log {
			log[i] = record.Record{Offset: record.Offset(i), Key: []byte{byte(rng.IntN(8))}, Value: make([]byte, rng.IntN(3))}
		}
		for i := range log {
			if !k.consider(&log[i], rng.IntN(30) == 0) {
				reached = log[i].Offset
				break
			}
		}
		hidden := k.hiddenBefore(reached)
		table := func(compacted bool) map[string]record.Offset {
			out := map[string]record.Offset{}
			for _, r := range log {
				switch {
				case compacted && hidden.Missing(r.Offset) != r.Offset:
				case len(r.Value) == 0:
					delete(out, string(r.Key))
				default:
					out[string(r.Key)] = r.Offset
				}
			}
			return out
		}
		if !maps.Equal(table(true), table(false)) || len(hidden) > k.limit+1 {
			t.Fatalf("seed %d, limit %d: hiding %v gives %v, want %v", seed, k.limit, hidden, table(true), table(false))
		}
	}
}

func TestGaugeIsBoundedAndExactAtItsPoints(t *testing.T) {
	var g gauge
	for i := range int64(10 * gaugePointsMax) {
		g.add(gaugePoint{record.Offset(10 * i), 1000 * i}, 1)
	}
	end := g[len(g)-1].offset
	size, start := g.bytesFrom(end-25), g.startOfLast(2500, record.Gaps{})
	if len(g) > gaugePointsMax || size != 2500 || start != end-25 {
		t.Fatalf("%d points; the last 25 offsets have %d bytes, and the last 2500 bytes %d offsets", len(g), size, end-start)
	}
}
