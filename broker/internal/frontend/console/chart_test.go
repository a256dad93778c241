package console

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
)

func TestAxesEndAtRoundNumbers(t *testing.T) {
	for _, c := range []struct {
		unit        chartUnit
		peak        int64
		top, middle string
	}{
		{inCount, 1, "2", "1"}, {inCount, 10, "10", "5"}, {inCount, 11, "20", "10"}, {inCount, 870, "1,000", "500"},
		{inBytesPerSecond, 108 << 10, "200 KiB/s", "100 KiB/s"}, {inBytes, 3 << 30, "4.0 GiB", "2.0 GiB"},
		{inMilliseconds, 55_000, "1 min", "30 s"}, {inMilliseconds, 200_000, "4 min", "2 min"},
		{inMicroseconds, 25_000, "40 ms", "20 ms"}, {inCount, 0, "", ""},
		{inCores.upTo(1500), 0, "1.50 cores", "0.75 cores"}, {inCores.upTo(1000), 1100, "2 cores", "1 core"},
	} {
		if got := newChart("", []int64{c.peak}, c.unit, ""); got.Top != c.top || got.Middle != c.middle {
			t.Errorf("a peak of %d: %q and %q, want %q and %q", c.peak, got.Top, got.Middle, c.top, c.middle)
		}
	}
	if top := inCount.top(math.MaxInt64); top != math.MaxInt64 {
		t.Errorf("the largest peak gives %d", top)
	}
}

func TestRangeLimitsTheChart(t *testing.T) {
	points := slices.Repeat([]int64{1}, api.HistoryPoints)
	points[100], points[len(points)-2] = 900, 7
	if c := newChart("", points, inCount, "5m"); c.Peak != "7" || !strings.HasPrefix(c.Values(), "1|7|1|") {
		t.Errorf("five minutes have the peak %s and the values %s", c.Peak, c.Values())
	}
	c := newChart("", points, inCount, "")
	i := slices.Index(strings.Split(c.Values(), "|"), "900")
	ageMs := int64(len(points)-1-100) * api.HistoryStep.Milliseconds()
	if c.Span != "1 h" || int64(i) != ageMs/c.StepMs {
		t.Errorf("%s have the peak at dot %d, with %d ms for each", c.Span, i, c.StepMs)
	}
}

func TestGaugesCompareWithLimits(t *testing.T) {
	var h history
	for m, n := range map[api.Measure]int64{api.CPUUsed: 1650, api.CPULimit: 1500, api.MemoryUsed: 256 << 20,
		api.MemoryLimit: 1 << 30} {
		h = append(h, api.Series{Measure: m, Points: []int64{1, n}})
	}
	want := []gauge{{"CPU", "110% of 1.50 cores", 100}, {"Memory", "256 MiB (25%) of 1.0 GiB", 25}}
	if got := gaugesOf(h); !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}
