package httpapi

import (
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/proto/units"
)

// secondsMax is above every date that is written in Unix seconds, up to the year 5138. As milliseconds, it is in 1973.
const secondsMax = 100_000_000_000

// secondsToMillis corrects the result of parseTime if its text is in Unix seconds, and then returns a warning.
func secondsToMillis(text string, parsed int64) (ms int64, warning string) {
	if units.IsUnixSeconds(parsed) {
		warning = units.TimeWarning(strings.TrimSuffix(text, ".0")) // empty for a date
	}
	if warning == "" {
		return parsed, ""
	}
	return parsed * 1000, warning
}

// recordTime returns the timestamp of a record for the request's topic, in Unix milliseconds.
//
// A number that looks like seconds is converted, unless the record has an offset and so was read from a topic. Any
// other time before 1973 is likely a mistake, and is refused if retention would delete the record at once. Later
// timestamps are accepted, as Kafka accepts them.
func (q *request) recordTime(f *fields, now int64, w *produceWarnings) int64 {
	ms := f.timestamp("timestamp", now)
	if units.IsUnixSeconds(ms) && f.raw("offset") == nil {
		var warning string
		ms, warning = secondsToMillis(string(unquote(f.raw("timestamp"))), ms)
		w.noteUnit(warning)
	}
	w.noteTime(ms, now)
	if ms >= secondsMax || f.err != nil || f.raw("timestamp") == nil {
		return ms
	}
	t, err := q.topic()
	if err == nil && q.server.host.ExpiresAtOnce(t.ID, ms) { // the append reports any error of the topic
		f.refuse("timestamp", "is in milliseconds, not seconds: %d is %s, so retention would delete the record at once",
			ms, time.UnixMilli(ms).UTC().Format(time.DateOnly))
	}
	return ms
}
