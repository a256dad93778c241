// Package converttest has logs and schemas in memory, for the tests of conversion and of the committer.
package converttest

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// Log is a convert.Log with transactions, compaction, retention and recoveries. The zero value is an empty log.
type Log struct {
	mu         sync.Mutex
	batches    []stored
	start, end record.Offset
	epoch      int32
	open       map[int64]record.Offset // the first offsets, by producer
	aborted    []aborted
	failure    error
	unreleased int
}

type stored struct {
	data        []byte
	first, next record.Offset
}

type aborted struct {
	record.AbortedTransaction
	marker record.Offset
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Batch builds a batch of records with these values, at the current time. A producer above 0 makes it transactional.
func Batch(producer int64, compression record.Compression, values ...[]byte) []byte {
	opts := record.BuilderOptions{ProducerID: producer, Compression: compression}
	if producer > 0 {
		opts.Attributes = record.Transactional
	}
	b := record.NewBuilder(opts)
	for _, value := range values {
		must(0, b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte("key"), Value: value}))
	}
	return must(b.Build())
}

// Produce appends a batch of records with these values. A producer above 0 has them in a transaction.
func (l *Log) Produce(producer int64, values ...string) {
	var encoded [][]byte
	for _, value := range values {
		encoded = append(encoded, []byte(value))
	}
	l.Append(Batch(producer, record.None, encoded...))
}

// Append stamps a batch, appends it, and returns its first offset.
func (l *Log) Append(batch []byte) record.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	record.Stamp(batch, l.end, l.epoch)
	h := must(record.ParseHeader(batch))
	first, open := l.open[h.ProducerID]
	switch {
	case h.Attributes.IsControl():
		if open && !must(record.ParseMarker(batch)).Commit {
			t := record.AbortedTransaction{ProducerID: h.ProducerID, FirstOffset: first}
			l.aborted = append(l.aborted, aborted{t, l.end})
		}
		delete(l.open, h.ProducerID)
	case h.Attributes.IsTransactional() && !open:
		if l.open == nil {
			l.open = map[int64]record.Offset{}
		}
		l.open[h.ProducerID] = l.end
	}
	l.batches = append(l.batches, stored{batch, l.end, h.Next()})
	l.end = h.Next()
	return h.BaseOffset
}

// End appends the marker of a transaction.
func (l *Log) End(producer int64, commit bool) {
	l.Append(record.BuildMarker(record.Marker{ProducerID: producer, Commit: commit}, time.Now().UnixMilli()))
}

// Copy returns a log with the batches before an offset, stamped with an epoch if that is not negative. It stands for a
// mirror, a restored log, or the survivor of a lost quorum.
func (l *Log) Copy(before record.Offset, epoch int32) *Log {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := &Log{}
	for _, b := range l.batches {
		if b.next <= before {
			out.end, out.epoch = b.first, epoch
			if epoch < 0 {
				out.epoch = must(record.ParseHeader(b.data)).LeaderEpoch
			}
			out.Append(slices.Clone(b.data))
		}
	}
	out.start = min(l.start, out.end)
	return out
}

// Jump skips the offsets that a recovery skips.
func (l *Log) Jump() {
	from := l.Bounds().HighWatermark
	for at, to := from, from+record.RecoveryGap; at < to; at += math.MaxInt32 {
		l.Append(record.BuildEmpty(at, min(at+math.MaxInt32, to), 0))
	}
}

// Elect gives later batches another epoch.
func (l *Log) Elect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epoch++
}

// Trim moves the log's start forward.
func (l *Log) Trim(start record.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.start = max(l.start, start)
}

// Compact removes records.
func (l *Log) Compact(remove func(record.Offset) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, b := range l.batches {
		if must(record.ParseHeader(b.data)).Attributes.IsControl() {
			continue
		}
		data, _, err := record.Filter(b.data, math.MaxInt32, func(r *record.Record) bool { return !remove(r.Offset) })
		l.batches[i].data = must(data, err)
	}
}

// Fail makes Offsets and Read return an error, or with nil ends that.
func (l *Log) Fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failure = err
}

// Unreleased counts the reads that have not been released.
func (l *Log) Unreleased() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unreleased
}

// Bounds is Offsets without failures.
func (l *Log) Bounds() record.Offsets {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bounds()
}

func (l *Log) bounds() record.Offsets {
	stable := slices.Min(append(slices.Collect(maps.Values(l.open)), l.end))
	return record.Offsets{LogStart: l.start, Stable: stable, HighWatermark: l.end}
}

// Offsets implements convert.Log.
func (l *Log) Offsets(context.Context) (record.Offsets, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bounds(), l.failure
}

// Read implements convert.Log.
func (l *Log) Read(_ context.Context, from record.Offset, maxBytes int) (record.Read, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	read := record.Read{Next: from}
	if l.failure != nil {
		return read, l.failure
	}
	if from < l.start || from > l.end {
		return read, errors.New("the offset is out of range")
	}
	stable := l.bounds().Stable
	var empty []byte // As in a real log, an empty batch is returned only if no other follows it.
	for _, b := range l.batches {
		if b.next <= from || b.next > stable {
			continue
		}
		if h, err := record.ParseHeader(b.data); err == nil && h.Count == 0 {
			empty, read.Next = b.data, b.next
			continue
		}
		more := read.Add(b.data, b.next, stable, maxBytes)
		if read.Next == b.next {
			empty = nil
		}
		if !more {
			break
		}
	}
	if empty != nil {
		read.Batches = append(read.Batches, empty)
	}
	for _, t := range l.aborted {
		if t.FirstOffset < read.Next && t.marker >= from {
			read.Aborted = append(read.Aborted, t.AbortedTransaction)
		}
	}
	l.unreleased++
	read.Release = func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.unreleased--
	}
	return read, nil
}
