package httpapi

import "time"

// secondsMax is above every date that is written in Unix seconds, up to the year 5138. As milliseconds, it is in 1973.
const secondsMax = 100_000_000_000

// recordTime returns the timestamp of a record for the request's topic, in Unix milliseconds.
//
// A timestamp in seconds reads as a date in 1970. If retention would therefore delete the record as soon as it is
// acknowledged, recordTime refuses it. Other old timestamps are accepted, as Kafka accepts them.
func (q *request) recordTime(f *fields, now int64) int64 {
	ms := f.timestamp("timestamp", now)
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
