package metrics

import (
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestCommitRateHoldsBetweenSamples(t *testing.T) {
	h := &history{rings: map[seriesKey]remembered{}}
	began := time.Now()
	for _, second := range []int64{0, 5, 5, 5, 20} {
		h.steps++
		h.putLags([]Lag{{Group: "g", Topic: "t", Committed: 4 * second, Partitions: 1,
			Measured: began.Add(time.Duration(second) * time.Second)}}, 5)
	}
	got := h.rings[seriesKey{api.ResourceGroup, "g", "t", api.CommittedRecords}].newest(h.steps, 5)
	if want := []int64{0, 4, 4, 4, 4}; !slices.Equal(got, want) {
		t.Errorf("the rates are %v, want %v", got, want)
	}
}

// A new group that works through one partition after the other must not look like one that repeats its offsets.
func TestFirstOffsetsAreNoStandstill(t *testing.T) {
	h := &history{rings: map[seriesKey]remembered{}}
	began := time.Now()
	for _, sample := range []int{1, 2, 2, 3} {
		h.steps++
		h.putLags([]Lag{{Group: "g", Topic: "t", Committed: 1000 * int64(sample), Partitions: sample,
			Measured: began.Add(time.Duration(sample) * 5 * time.Second)}}, 5)
	}
	got := h.rings[seriesKey{api.ResourceGroup, "g", "t", api.CommittedRecords}].newest(h.steps, 4)
	if want := []int64{0, unknown, unknown, unknown}; !slices.Equal(got, want) {
		t.Errorf("the rates are %v, want %v", got, want)
	}
}
