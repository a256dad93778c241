package applications

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"time"
)

const (
	// oversized is above the max.message.bytes of topics that refuse records.
	oversized = 60_000
	day       = int64(24 * time.Hour / time.Millisecond)
)

// firstTimestamp is within the default retention, and far from any log append time.
var firstTimestamp = time.Now().UnixMilli() - 2*day

type header struct {
	Key   string
	Value []byte
}

type record struct {
	partition, offset, timestamp int64
	key, value                   []byte
	headers                      []header
}

// newRecord makes record n of a scenario. A shape is a partition's digit, and letters: h for headers, k for no key,
// t for a tombstone, e for an empty value, f for a timestamp in the future, and L for a value that is too large.
func newRecord(n int, shape string, size int) record {
	r := record{
		partition: number(shape[:1]), timestamp: firstTimestamp + int64(n),
		key: fmt.Appendf(nil, "k%d", n), value: fmt.Appendf(nil, "v%d%s", n, strings.Repeat(".", size)),
	}
	for _, letter := range shape[1:] {
		switch letter {
		case 'h':
			r.headers = []header{{"a", []byte("1")}, {"b", []byte{}}}
		case 'k':
			r.key = nil
		case 't':
			r.value = nil
		case 'e':
			r.value = []byte{}
		case 'f':
			r.timestamp += 10 * day
		case 'L':
			r.value = append(r.value, strings.Repeat(".", oversized)...)
		}
	}
	return r
}

// number returns 0 for anything but a number.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

func parseRecord(text string) (record, bool) {
	f := strings.Split(text, "|")
	if len(f) != 6 {
		return record{}, false
	}
	r := record{partition: number(f[0]), offset: number(f[1]), timestamp: number(f[2])}
	if f[3] != "~" {
		r.key = []byte(f[3])
	}
	if f[4] != "~" {
		r.value = []byte(f[4])
	}
	for pair := range strings.SplitSeq(f[5], ",") {
		if name, value, ok := strings.Cut(pair, ":"); ok {
			r.headers = append(r.headers, header{name, []byte(value)})
		}
	}
	return r, true
}

func nullable(b []byte) string {
	if b == nil {
		return "~"
	}
	return string(b)
}

// String returns the record as the drivers write it.
func (r record) String() string {
	var headers []string
	for _, h := range r.headers {
		headers = append(headers, h.Key+":"+string(h.Value))
	}
	return fmt.Sprintf("%d|%d|%d|%s|%s|%s", r.partition, r.offset, r.timestamp, nullable(r.key), nullable(r.value),
		strings.Join(headers, ","))
}

// summary shows the offsets and keys of records, and a checksum of all their fields.
func summary(records []record) string {
	var text strings.Builder
	sum := crc32.NewIEEE()
	for _, r := range records {
		if isRecent(r.timestamp) {
			r.timestamp = -1
		} else {
			r.timestamp -= firstTimestamp
		}
		fmt.Fprintln(sum, r)
		fmt.Fprintf(&text, "%d:%s ", r.offset, nullable(r.key))
	}
	return fmt.Sprintf("%ssum=%08x", text.String(), sum.Sum32())
}

func isRecent(timestamp int64) bool { return time.Since(time.UnixMilli(timestamp)).Abs() < time.Hour }

func summaries(log [][]record) []string {
	var lines []string
	for partition, records := range log {
		if len(records) > 0 {
			lines = append(lines, fmt.Sprintf("partition %d: %s", partition, summary(records)))
		}
	}
	return lines
}
