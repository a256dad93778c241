package units

import (
	"math"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	day   = 24 * time.Hour
	nowMs = 1798365600000 // 2026-12-27 10:00 UTC
)

var (
	durations = map[string]time.Duration{"0": 0, "2d": 2 * day, " 1w3d ": 10 * day, "1.5d": 36 * time.Hour,
		"-1d12h": -36 * time.Hour, "90 Minutes": 90 * time.Minute, "1h 30m": 90 * time.Minute, "7D": 7 * day,
		"106751d": 106751 * day}
	sizes = map[string]int64{"0": 0, "10GB": 1e10, " 10 gib ": 10 << 30, "1.5k": 1500, "1,048,576": 1 << 20,
		"4.35GB": 435e7, "010": 10, "64Mi": 64 << 20, "9223372036854775807": math.MaxInt64}
	times = map[string]int64{"2026-12-27 10:00": nowMs, "2026-12-27t10:00:00z": nowMs, "2026-12-27 11:00:00+01": nowMs,
		"2026-12-27 05:00:00 -0500": nowMs, "2026-12-27 10:00:00,250": nowMs + 250, "2026-12-27 10:00 UTC": nowMs,
		"2026-12-27": nowMs - 36e6, "NOW": nowMs, "-1h": nowMs - 36e5, "now-1h": nowMs - 36e5,
		"2 days ago": nowMs - 1728e5, "1798400000": 1798400000000, "4000": 4000, "1969-01-01": 0}
)

func parseTime(s string) (int64, error) { return ParseTime(s, time.UnixMilli(nowMs)) }

func check[T comparable](t *testing.T, parse func(string) (T, error), good map[string]T, bad ...string) {
	t.Helper()
	for s, want := range good {
		if got, err := parse(s); err != nil || got != want {
			t.Errorf("%q: %v, %v; want %v", s, got, err, want)
		}
	}
	for _, s := range bad {
		if got, err := parse(s); err == nil {
			t.Errorf("%q is read as %v", s, got)
		}
	}
}

func TestParse(t *testing.T) {
	check(t, ParseDuration, durations, "", "-", "30", "d", "1M", "1y", "1,5h", "1d2", "1d-2h", "106752d", "106751d1d")
	check(t, ParseSize, sizes, "", "-1", "GB", "1,5GB", "0,500GB", "1,0000", "1.000.000", "8EiB", "1e6", "1 000")
	check(t, parseTime, times, "", "-5", "1h", "01/02/2026", "2026-02-30", "2026-12-27 10:00 CET", "-1h ago")
}

func TestTimeWarning(t *testing.T) {
	for s, unit := range map[string]string{"1798400000000000": "microseconds",
		"1798400000000000000": "nanoseconds"} {
		if got := TimeWarning(s); !strings.HasSuffix(got, "in "+unit+", write 1798400000000") {
			t.Errorf("%s: %q", s, got)
		}
	}
	for s, want := range map[string]string{
		"1769871845": "read as Unix seconds, which is 2026-01-31T15:04:05Z", "4000": "in seconds, write 4000000",
	} {
		if got := TimeWarning(s); !strings.HasSuffix(got, want) {
			t.Errorf("%s: %q", s, got)
		}
	}
	for _, s := range []string{"0", "1798400000000", "1971-01-01"} {
		if got := TimeWarning(s); got != "" {
			t.Errorf("%s: %q", s, got)
		}
	}
}

// fuzz checks that no value overflows into the wrong sign, and that each value survives being printed and read again.
func fuzz[T ~int64](f *testing.F, parse func(string) (T, error), format func(T) string, seeds map[string]T) {
	for s := range seeds {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		v, err := parse(s)
		if err != nil {
			return
		}
		if again, err := parse(format(v)); err != nil || again != v || v < 0 && !strings.Contains(s, "-") {
			t.Errorf("%q is %v, and then %v, %v", s, v, again, err)
		}
	})
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// timeText writes a date where the number would be read as seconds.
func timeText(ms int64) string {
	if IsUnixSeconds(ms) {
		return time.UnixMilli(ms).UTC().Format(time.RFC3339Nano)
	}
	return decimal(ms)
}

func FuzzDuration(f *testing.F) { fuzz(f, ParseDuration, time.Duration.String, durations) }
func FuzzSize(f *testing.F)     { fuzz(f, ParseSize, decimal, sizes) }
func FuzzTime(f *testing.F)     { fuzz(f, parseTime, timeText, times) }
