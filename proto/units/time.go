package units

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// ParseTime returns a time in Unix milliseconds. It reads Unix milliseconds, "now", a duration from now (-1h, "2d
// ago"), or an ISO 8601 date with an optional time and zone. A time without a zone is UTC. A date before 1970 gives 0.
// A number for which IsUnixSeconds holds is in seconds.
func ParseTime(s string, now time.Time) (int64, error) {
	s = strings.TrimSpace(s)
	if ms, err := strconv.ParseInt(s, 10, 64); err == nil {
		if ms < 0 {
			return 0, errors.New("a time before 1970; a relative time needs a unit, such as -5m")
		}
		if IsUnixSeconds(ms) {
			return ms * 1000, nil
		}
		return ms, nil
	}
	if t, ok := parseDate(s); ok {
		return max(0, t.UnixMilli()), nil
	}
	if d, ok := parseRelative(s); ok {
		return max(0, now.Add(d).UnixMilli()), nil
	}
	return 0, fmt.Errorf("%q is not a time: write 2026-01-31 15:04 (UTC), RFC 3339, -1h, or Unix milliseconds", s)
}

// IsUnixSeconds reports whether a Unix time without a unit is taken as seconds. Such a number has nine or ten digits.
// It is from 1973 to 2286 in seconds, and would be in the first four months of 1970 in milliseconds.
func IsUnixSeconds(n int64) bool { return n >= 1e8 && n < 1e10 }

// ParseZonedTime reads an ISO 8601 date with a time and a zone. A space may stand for the T. Zone names other than UTC
// and GMT are refused: they are ambiguous, and package time would read them as UTC.
func ParseZonedTime(s string) (time.Time, bool) {
	s = strings.ToUpper(s)
	for _, clock := range []string{"T15:04:05", " 15:04:05", "T15:04", " 15:04"} {
		for _, zone := range []string{"Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " UTC", " GMT"} {
			if t, err := time.Parse(time.DateOnly+clock+zone, s); err == nil {
				return t, true
			}
		}
	}
	return time.Time{}, false
}

func parseDate(s string) (time.Time, bool) {
	for _, omitted := range []string{"", "Z", "T00:00Z"} {
		if t, ok := ParseZonedTime(s + omitted); ok {
			return t, true
		}
	}
	return time.Time{}, false
}

func parseRelative(s string) (time.Duration, bool) {
	if strings.EqualFold(s, "now") {
		return 0, true
	}
	if past, ok := strings.CutSuffix(s, " ago"); ok {
		s = "-" + past
	}
	s = strings.TrimPrefix(s, "now")
	d, err := ParseDuration(s)
	return d, err == nil && (s[0] == '-' || s[0] == '+')
}

// TimeWarning returns a warning if s is a number that is unlikely to be in Unix milliseconds, or else "".
func TimeWarning(s string) string {
	n, err := strconv.ParseInt(strings.TrimSpace(s), 10, 64)
	var unit string
	var ms int64
	switch {
	case err != nil || n <= 0:
		return ""
	case IsUnixSeconds(n):
		return fmt.Sprintf("%d is read as Unix seconds, which is %s", n, time.Unix(n, 0).UTC().Format(time.RFC3339))
	case n < 1e11:
		unit, ms = "seconds", n*1e3
	case n < 1e14:
		return ""
	case n < 1e17:
		unit, ms = "microseconds", n/1e3
	default:
		unit, ms = "nanoseconds", n/1e6
	}
	return fmt.Sprintf("%d is read as Unix milliseconds, which is in the year %d; if it is in %s, write %d",
		n, time.UnixMilli(n).UTC().Year(), unit, ms)
}
