package replay

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
)

// logOf has no record at its first offset, as after compaction. Each other record has its offset as its timestamp.
func logOf(start, end int64) Lookup {
	return func(ms int64) (int64, error) {
		switch {
		case ms == LogStart:
			return start, nil
		case ms == LogEnd:
			return end, nil
		case max(ms, start+1) >= end:
			return -1, nil
		}
		return max(ms, start+1), nil
	}
}

func TestTargetCheck(t *testing.T) {
	const gap = int64(record.RecoveryGap)
	at := func(n int64) *int64 { return &n }
	whole, trimmed, recovered := logOf(0, 9), logOf(3, 9), logOf(0, gap+9)
	for name, c := range map[string]struct {
		target Target
		moves  []Move
		want   string // for the first move
	}{
		"the end":            {Target{Offset: at(9)}, []Move{{5, 9, whole}}, ""},
		"beyond the end":     {Target{Offset: at(10)}, []Move{{5, 9, whole}}, "beyond the end"},
		"deleted":            {Target{Offset: at(2)}, []Move{{5, 3, trimmed}}, "before offset 3 were deleted"},
		"largest shift":      {Target{Shift: at(math.MaxInt64)}, []Move{{5, 9, whole}}, "beyond the end"},
		"shift below 0":      {Target{Shift: at(-6)}, []Move{{5, 0, whole}}, "moves to offset 0"},
		"shift in deleted":   {Target{Shift: at(1)}, []Move{{0, 3, trimmed}}, "before the start"},
		"shift out of a gap": {Target{Shift: at(2)}, []Move{{6, gap + 7, recovered}}, ""},
		"shift past a gap":   {Target{Shift: at(20)}, []Move{{1, gap + 9, recovered}}, "beyond the end"},
		"compacted":          {Target{TimeMs: at(0)}, []Move{{5, 1, whole}}, ""},
		"deleted time":       {Target{TimeMs: at(1)}, []Move{{5, 4, trimmed}}, "were deleted"},
		"all deleted":        {Target{TimeMs: at(1)}, []Move{{5, 9, logOf(9, 9)}}, "were deleted"},
		"retained time":      {Target{TimeMs: at(5)}, []Move{{5, 5, trimmed}}, ""},
		"late time":          {Target{TimeMs: at(20)}, []Move{{5, 9, trimmed}}, "beyond the end"},
		"idle partition":     {Target{TimeMs: at(20)}, []Move{{5, 9, whole}, {5, 20, logOf(0, 30)}}, ""},
	} {
		got, err := c.target.Check(c.moves)
		if err != nil || !strings.Contains(got[0], c.want) || (got[0] == "") != (c.want == "") {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.want)
		}
	}
}

// Each record has its offset as its timestamp, and those before offset 500 are in an object store that is down.
func TestCheckTimeNeedsOnlyItsRange(t *testing.T) {
	find := Lookup(func(ms int64) (int64, error) {
		if ms >= 0 && ms < 500 {
			return 0, errors.New("the store is down")
		}
		return logOf(3, 1000)(ms)
	})
	for _, ms := range []int64{500, 999, 2000} {
		if warning, err := find.CheckTime(ms); warning != "" || err != nil {
			t.Errorf("time %d: %q, %v", ms, warning, err)
		}
	}
}

func TestAbridge(t *testing.T) {
	got := Abridge(make([]string, 64))
	if len(got) != warningsMax+1 || !strings.HasPrefix(got[warningsMax], "54 more") {
		t.Errorf("got %q", got)
	}
}
