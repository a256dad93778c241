package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Shapes says which records and settings the topics of shapes.go get.
type Shapes string

// The kinds of Shapes. A plan with the empty one has no such topics.
const (
	// DrawnShapes draws records and settings from the seed, and changes the settings during the run.
	DrawnShapes Shapes = "drawn"
	// TinyShapes writes tiny records, one per batch, to short segments. Compaction makes such segments larger.
	TinyShapes Shapes = "tiny"
)

// size is a class of keys and values.
type size int

const (
	nullSize size = iota
	emptySize
	tinySize
	ordinarySize
	largestSize // fills the batch up to max.message.bytes
	mixedSize   // each record has its own size, up to tinySize
)

// shape describes a batch.
type shape struct {
	key, value        size
	records           int
	codec             record.Compression
	oddTimes, headers bool
}

var (
	tinyShape = shape{key: tinySize, value: tinySize, records: 1}
	codecs    = []record.Compression{record.None, record.Gzip, record.Snappy, record.LZ4, record.Zstd}
)

func oneOf[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// drawShape draws a shape that is cheap enough to be written all the time.
func drawShape(rng *rand.Rand) shape {
	return shape{
		key:     oneOf(rng, nullSize, emptySize, tinySize, tinySize, tinySize, tinySize, ordinarySize, mixedSize),
		value:   oneOf(rng, nullSize, emptySize, tinySize, tinySize, ordinarySize, mixedSize),
		records: oneOf(rng, 1, 1, 1, 2, 20), codec: oneOf(rng, codecs...),
		oddTimes: rng.IntN(3) == 0, headers: rng.IntN(4) == 0,
	}
}

// drawLargeShape draws a batch with thousands of records, the largest key or the largest value.
func drawLargeShape(rng *rand.Rand) shape {
	s := drawShape(rng)
	switch rng.IntN(3) {
	case 0:
		s.records, s.key, s.value = 2000+rng.IntN(2000), tinySize, mixedSize
	case 1:
		s.records, s.key = 1, largestSize
	default:
		s.records, s.value = 1, largestSize
	}
	return s
}

// batch makes records of this shape. With largestSize, the batch has limitBytes before compression.
func (s shape) batch(rng *rand.Rand, limitBytes int) []*client.Record {
	records := make([]*client.Record, s.records)
	for i := range records {
		r := &client.Record{Key: s.key.draw(rng), Value: s.value.draw(rng), Timestamp: time.Now()}
		if now, day := r.Timestamp.UnixMilli(), int64(24*time.Hour/milli); s.oddTimes {
			r.Timestamp = time.UnixMilli(oneOf(rng, record.NoTimestamp, 0, 1, now-day, now, now+day, 1<<53, math.MaxInt64))
		}
		if s.headers {
			r.Headers = []client.Header{{Key: "", Value: mixedSize.draw(rng)}, {Key: "h"}, {Key: "h", Value: []byte{}}}
		}
		if s.key == largestSize {
			fill(rng, r, &r.Key, limitBytes)
		} else if s.value == largestSize {
			fill(rng, r, &r.Value, limitBytes)
		}
		records[i] = r
	}
	return records
}

// draw returns nil for largestSize, which depends on the rest of the record.
func (s size) draw(rng *rand.Rand) []byte {
	switch s {
	case emptySize:
		return []byte{}
	case tinySize:
		return []byte{byte(rng.IntN(5))}
	case ordinarySize:
		return payload(rng, 20+rng.IntN(200))
	case mixedSize:
		return oneOf(rng, nullSize, emptySize, tinySize).draw(rng)
	}
	return nil
}

// payload returns bytes that compress very well, or not at all.
func payload(rng *rand.Rand, n int) []byte {
	b := make([]byte, n)
	if rng.IntN(2) == 0 {
		for i := range b {
			b[i] = byte(rng.Uint32())
		}
	}
	return b
}

// fill sets a field of r so that a batch of r alone has limitBytes.
func fill(rng *rand.Rand, r *client.Record, field *[]byte, limitBytes int) {
	*field = payload(rng, limitBytes)
	for range 2 { // a shorter field may also need a shorter length prefix
		*field = (*field)[:len(*field)+limitBytes-batchBytes(r)]
	}
}

// batchBytes is the size of a batch before compression.
func batchBytes(records ...*client.Record) int {
	b := record.NewBuilder(record.BuilderOptions{MaxBytes: decodeLimit})
	for _, r := range records {
		if err := b.Append(plain(r)); err != nil {
			panic(err) // no shape is so large
		}
	}
	return b.Size()
}

// plain converts a client's record.
func plain(r *client.Record) record.Record {
	return record.Record{Offset: record.Offset(r.Offset), Timestamp: max(r.Timestamp.UnixMilli(), record.NoTimestamp),
		Key: r.Key, Value: r.Value, Headers: r.Headers}
}

// choices are the values that a setting may get. They include both ends of its range.
type choices struct {
	key    string
	values []string
}

var (
	longestMs, largestInt = fmt.Sprint(int64(math.MaxInt64 / milli)), fmt.Sprint(int64(math.MaxInt64))

	// storageChoices do not allow a topic to remove records.
	storageChoices = []choices{
		{"segment.ms", []string{"1", "100", "300", "300", longestMs}},
		{"segment.bytes", []string{"65536", "65536", "65537", "2147483648"}},
		{"max.message.bytes", []string{"1024", "70000", "70000", "1048588", "33554432"}},
		{"compression.type", []string{"producer", "producer", "producer", "none", "gzip", "snappy", "lz4", "zstd"}},
		{"message.timestamp.type", []string{"CreateTime", "CreateTime", "CreateTime", "LogAppendTime"}},
	}
	compactionChoices = slices.Concat(storageChoices, []choices{
		{"min.cleanable.dirty.ratio", []string{"0", "0.01", "0.5", "1"}},
		{"delete.retention.ms", []string{"0", "1", longestMs}},
		{"min.compaction.lag.ms", []string{"0", "0", "0", "1", largestInt}},
		{"max.compaction.lag.ms", []string{"1", "500", largestInt}},
	})
	cleanupChoices = slices.Concat(compactionChoices, []choices{
		{"cleanup.policy", []string{"delete", "compact", "compact,delete"}},
		{"retention.ms", []string{"-1", "0", "1000", longestMs}},
		{"retention.bytes", []string{"-1", "0", "65536", largestInt}},
	})
)
