package mq

import (
	"math"
	"testing"
)

func TestParseAge(t *testing.T) {
	for value, want := range map[any]int64{
		"1s": 1000, "2m": 120_000, "1h": 3_600_000, "7D": 604_800_000, "1M": 2_592_000_000, "1Y": 31_536_000_000,
		"": 0, "s": 0, "0s": 0, "-1s": 0, "+1s": 0, "7d": 0, "7": 0, "999999999999Y": 0, 7: 0,
	} {
		if got, ok := ParseAge(value); got != want || ok != (want > 0) {
			t.Errorf("%v: %d, %v, want %d", value, got, ok, want)
		}
	}
}

func FuzzStreamOptions(f *testing.F) {
	for _, start := range []any{"first", "1h", int64(-1), Timestamp(math.MaxUint64), true} {
		f.Add(AppendTable(nil, Table{StreamOffsetHeader: start, StreamFilterArgument: []any{"a"},
			StreamPartitionHeader: int32(1)}))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		arguments, _, _ := ParseTable(b)
		switch o, err := ParseStreamOptions(arguments); {
		case err != nil && RefusalOf(err) != PreconditionFailed:
			t.Errorf("%v is no refusal", err)
		case err != nil:
		case o.At < 0 && o.Start != StartOffset, o.Partition != nil && *o.Partition < 0, len(o.Filter) > streamFiltersMax:
			t.Errorf("%v became %+v", arguments, o)
		}
	})
}
