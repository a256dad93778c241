package record

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
)

func TestDistanceLeavesOutTheGapsOfRecoveries(t *testing.T) {
	for _, c := range []struct {
		name     string
		from, to Offset
		want     int64
	}{
		{"no gap", 3, 10, 7},
		{"backwards", 10, 3, 0},
		{"a long log", 0, RecoveryGap / 2, int64(RecoveryGap / 2)},
		{"only a gap", 10, RecoveryGap + 10, 0},
		{"around a gap", 3, RecoveryGap + 15, 12},
		{"around two gaps", 3, 2*RecoveryGap + 15, 12},
		{"from a lost record", 500, RecoveryGap + 15, 0},
	} {
		if got := Distance(c.from, c.to); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

// sparseLog is a log of batches with one record. All other offsets are in empty batches, which a read passes.
type sparseLog struct {
	records []Offset
	end     Offset
	reads   int
}

func (l *sparseLog) add(n int) {
	for range n {
		l.records = append(l.records, l.end)
		l.end++
	}
}

// before counts the records before an offset.
func (l *sparseLog) before(o Offset) int {
	return sort.Search(len(l.records), func(i int) bool { return l.records[i] >= o })
}

func (l *sparseLog) read(from Offset) (Read, error) {
	l.reads++
	i := l.before(from)
	if i == len(l.records) {
		return Read{Batches: [][]byte{BuildEmpty(l.end-1, l.end, 0)}, Next: l.end}, nil
	}
	batch := BuildEmpty(l.records[i], l.records[i]+1, 0)
	batch[HeaderSize-1] = 1 // the count
	return Read{Batches: [][]byte{batch}, Next: l.records[i] + 1}, nil
}

// Logs with up to four gaps, which may be adjacent or at an end, are counted from offsets in and around the gaps.
func TestGapsCountAndShiftByRecords(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		l, places := &sparseLog{}, []Offset{0}
		l.add(rng.IntN(4))
		for range rng.IntN(5) {
			places = append(places, l.end, l.end+1, l.end+500, l.end+RecoveryGap/2, l.end+RecoveryGap-1)
			l.end += RecoveryGap
			l.add(rng.IntN(4))
		}
		places = append(append(places, l.records...), l.end)
		start := places[rng.IntN(len(places))]
		places = slices.DeleteFunc(places, func(o Offset) bool { return o < start })
		gaps, err := FindGaps(start, l.end, l.read)
		if err != nil {
			t.Fatal(err)
		}
		for _, from := range places {
			for _, to := range places {
				n := int64(l.before(to) - l.before(from))
				if got := gaps.Distance(from, to); got != max(n, 0) {
					t.Fatalf("seed %d: from %d to %d are %d records, want %d", seed, from, to, got, n)
				}
				if got := gaps.Shift(from, n); l.before(got) != l.before(to) || gaps.Pass(got) != got {
					t.Fatalf("seed %d: %d by %d is %d, want %d", seed, from, n, got, gaps.Pass(to))
				}
			}
			l.reads = 0
			h, found, err := gaps.LastBatch(start, from, l.read)
			n := l.before(from)
			if err != nil || found != (n > l.before(start)) || found && h.BaseOffset != l.records[n-1] || l.reads > 1 {
				t.Fatalf("seed %d: before %d is %+v, %v, %v after %d reads", seed, from, h, found, err, l.reads)
			}
		}
	}
}

func TestHighOffsetsAloneAreNoGap(t *testing.T) {
	for _, records := range [][]Offset{{RecoveryGap - 1}, {RecoveryGap - 9, RecoveryGap + 9}} {
		l := &sparseLog{records: records, end: RecoveryGap + 10}
		if gaps, err := FindGaps(0, l.end, l.read); gaps != (Gaps{}) || err != nil {
			t.Errorf("%v: got %v, %v", records, gaps, err)
		}
	}
}

func TestShiftDoesNotOverflow(t *testing.T) {
	for _, c := range []struct {
		from Offset
		by   int64
		want Offset
	}{{10, -4, 6}, {3, -10, -7}, {math.MaxInt64 - 1, 100, math.MaxInt64}, {3, math.MaxInt64, math.MaxInt64},
		{RecoveryGap + 30, math.MinInt64, math.MinInt64 + 30}} {
		if got := (Gaps{RecoveryGap + 20}).Shift(c.from, c.by); got != c.want {
			t.Errorf("%d by %d: %d, want %d", c.from, c.by, got, c.want)
		}
	}
}

func TestLastBatchPassesUnknownRunsInFewReads(t *testing.T) {
	for _, run := range []Offset{0, 1, 17, 1_000_000, RecoveryGap, math.MaxInt64 / 2} {
		l := &sparseLog{}
		l.add(100)
		l.end += run
		h, found, err := Gaps{}.LastBatch(0, l.end, l.read)
		if !found || err != nil || h.BaseOffset != 99 || l.reads > 90 {
			t.Errorf("a run of %d: %+v, %v, %v after %d reads", run, h, found, err, l.reads)
		}
	}
	failure := errors.New("no leader")
	_, found, err := Gaps{}.LastBatch(0, 9, func(Offset) (Read, error) { return Read{}, failure })
	if found || !errors.Is(err, failure) {
		t.Errorf("got %v, %v", found, err)
	}
}
