package positions

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// segment is one interval of a log's index.
type segment []byte

func (s segment) ScanAround(_ record.Offset, visit func([]byte, int64)) bool {
	for rest := []byte(s); len(rest) > 0; {
		batch, after, _ := record.Next(rest)
		visit(batch, int64(len(s)-len(rest)))
		rest = after
	}
	return true
}

func (s segment) ReadPosition(_ record.Offset, position int64, b []byte) bool {
	return copy(b, s[position:]) == len(b)
}

func scanAll(log Log, skipped record.Offset) *Extent {
	return Scan(log, 0, func([]byte, record.Header) bool { return true },
		func(r *record.Record) bool { return r.Offset != skipped })
}

func TestReadReturnsTheStoredRecords(t *testing.T) {
	batches := [][]byte{
		recordtest.Batch(10, 100, recordtest.At(0, 1), recordtest.Producer(7, 1, 50)),
		recordtest.Batch(10, 100, recordtest.At(10, 1), recordtest.Compression(record.Gzip)),
		recordtest.Batch(10, 100, recordtest.At(20, 2), recordtest.Time(5)),
		recordtest.Batch(10, 100, recordtest.At(30, 2)),
	}
	var stored []record.Record
	for _, b := range batches {
		stored = append(stored, recordtest.Records(b)...)
	}
	log := segment(slices.Concat(batches...))
	e := scanAll(log, 35)
	for _, c := range []struct {
		why            string
		from, to, next record.Offset
		bytes          int
	}{
		{"one record", 3, 4, 4, 1000},
		{"several", 23, 27, 27, 1000},
		{"up to the end of the batch", 27, 33, 30, 1000},
		{"up to a record without a position", 32, 39, 35, 1000},
		{"as many as fit", 0, 9, 2, 300},
		{"at least one", 0, 9, 1, 1},
	} {
		batch, next, err := e.Read(log, c.from, c.to, c.bytes)
		if err != nil || next != c.next {
			t.Fatalf("%s: up to offset %d: %v", c.why, next, err)
		}
		h, err := record.ValidateStored(batch)
		if err != nil || h.Next() != next || !reflect.DeepEqual(recordtest.Records(batch), stored[c.from:next]) {
			t.Errorf("%s: wrong records, or the header %+v: %v", c.why, h, err)
		}
		if c.from < 10 && (h.ProducerID != 7 || h.BaseSequence != 50) {
			t.Errorf("%s: the header %+v has lost its producer", c.why, h)
		}
	}
	for _, offset := range []record.Offset{-1, 12, 35, 40} {
		if _, _, err := e.Read(log, offset, offset+1, 1000); !errors.Is(err, ErrUnlisted) {
			t.Errorf("offset %d: %v", offset, err)
		}
	}
}

func TestEveryChangedByteIsNoticed(t *testing.T) {
	first := recordtest.Batch(3, 10, recordtest.At(0, 1))
	log := segment(slices.Concat(first, recordtest.Batch(3, 10, recordtest.At(3, 1))))
	e := scanAll(log, -1)
	for i := range first {
		log[i] ^= 1
		if _, _, err := e.Read(log, 0, 3, 1000); !errors.Is(err, ErrMoved) {
			t.Errorf("byte %d: %v", i, err)
		}
		log[i] ^= 1
	}
}

type budget struct{ used, limit int64 }

func (b *budget) Add(bytes int64) { b.used += bytes }
func (b *budget) HasSpare() bool  { return b.used < b.limit }

func TestCacheStaysWithinItsLimits(t *testing.T) {
	b := &budget{limit: 2 << 20}
	c := &Cache{Budget: b, BytesMax: 1 << 20}
	pooltest.CheckCharge(t, func() (keep any, charged int64) {
		for o := range record.Offset(1000) {
			c.Add(&Extent{From: 100 * o, To: 100*o + 100, list: make([]position, 100)})
		}
		return c, c.Bytes()
	})
	if b.used != c.Bytes() || b.used > c.BytesMax || b.used < c.BytesMax/2 {
		t.Errorf("%d bytes are charged for %d", b.used, c.Bytes())
	}
	b.limit = 1000
	c.Shed()
	if b.used != 0 || c.At(99_999) != nil {
		t.Errorf("%d bytes remain without spare memory", b.used)
	}
}
