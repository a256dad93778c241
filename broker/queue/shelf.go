package queue

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// readBytes is how much of the log is read at a time, as it is stored.
	readBytes = 256 << 10
	// batchBytesMax bounds a batch that is decompressed. Larger ones are not appended.
	batchBytesMax = 64 << 20
)

// finder finds single records. It keeps the batch of the last one, as others may be in it, too.
type finder struct {
	from, to record.Offset // what was read
	batch    record.Finder
	bytes    int    // of the batch as it is stored, or of the largest record that was found in it
	visible  bool   // the batch has records for readers, and is not a marker or part of an aborted transaction
	release  func() // gives back what was read; may be nil
}

// collect finds records, whose offsets ascend. It stops when there are so many records, or at least so many bytes. gone
// are those that are not in the log any more.
func (f *finder) collect(
	ctx context.Context, log Records, offsets []record.Offset, most, bytesMax int,
) (records []record.Record, gone []record.Offset, err error) {
	start := log.Offsets().LogStart
	for bytes := 0; len(offsets) > 0 && len(records) < most && bytes < bytesMax; offsets = offsets[1:] {
		var r record.Record
		var ok bool
		if offsets[0] >= start {
			if r, ok, err = f.find(ctx, log, offsets[0]); err != nil {
				return records, gone, err
			}
		}
		if !ok {
			gone = append(gone, offsets[0])
			continue
		}
		records = append(records, r)
		bytes += sizeOf(&r)
	}
	return records, gone, nil
}

func (f *finder) find(ctx context.Context, log Records, offset record.Offset) (r record.Record, ok bool, err error) {
	if !f.has(offset) {
		if f.release != nil {
			f.release()
		}
		*f = finder{batch: f.batch}
		batches, read, err := readVisible(ctx, log, offset, 1) // the first batch has any size, so it is one
		if err != nil {
			return r, false, err
		}
		if len(batches) > 0 {
			f.bytes = len(batches[0])
			if err = f.batch.Open(batches[0], batchBytesMax); err != nil {
				return r, false, err
			}
		}
		f.from, f.to, f.visible, f.release = offset, read.Next, len(batches) > 0, read.Release
	}
	if !f.visible {
		return r, false, nil
	}
	r, ok, err = f.batch.Find(offset)
	f.bytes = max(f.bytes, sizeOf(&r))
	return r, ok, err
}

func (f *finder) has(offset record.Offset) bool { return offset >= f.from && offset < f.to }

// open gives the finder a visible batch. One that does not parse is read again by find, which reports the error.
func (f *finder) open(batch []byte, h record.Header) {
	f.close()
	if err := f.batch.Open(batch, batchBytesMax); err == nil {
		f.from, f.to, f.visible, f.bytes = h.BaseOffset, h.Next(), true, len(batch)
	}
}

// close frees what was read. Records that were found stay valid.
func (f *finder) close() {
	if f.release != nil {
		f.release()
	}
	*f = finder{}
}

// shelf has the records of the last read, so that a batch is not read again for each of its messages.
type shelf struct {
	from, to record.Offset // what was read
	records  []record.Record
	bytes    int // 0 until memory has measured the records
}

// walk calls visit with all records from an offset on, until visit returns false or there are no more. It returns where
// to go on. It reads so many bytes first: 1 is enough if the first record is likely to be the last.
func (s *shelf) walk(
	ctx context.Context, log Records, from record.Offset, bytes int, visit func(*record.Record) bool,
) (record.Offset, error) {
	for from = max(from, log.Offsets().LogStart); ; from, bytes = s.to, readBytes {
		if err := s.load(ctx, log, from, bytes); err != nil || s.to <= from {
			return from, err
		}
		for i, _ := s.find(from); i < len(s.records); i++ {
			if !visit(&s.records[i]) {
				return max(from, s.records[i].Offset), nil
			}
		}
	}
}

// get returns one record. If it has to read, it reads so many bytes.
func (s *shelf) get(ctx context.Context, log Records, offset record.Offset, bytes int) (record.Record, bool, error) {
	err := s.load(ctx, log, offset, bytes)
	if i, ok := s.find(offset); ok && err == nil {
		return s.records[i], true, nil
	}
	return record.Record{}, false, err
}

func (s *shelf) find(offset record.Offset) (int, bool) {
	return slices.BinarySearchFunc(s.records, offset,
		func(r record.Record, o record.Offset) int { return int(r.Offset - o) })
}

// load reads so many bytes from an offset on, unless what is there has been read already.
func (s *shelf) load(ctx context.Context, log Records, offset record.Offset, bytes int) error {
	if offset >= s.from && offset < s.to {
		return nil
	}
	*s = shelf{from: offset, to: offset}
	batches, read, err := readVisible(ctx, log, offset, bytes)
	if err != nil {
		return err
	}
	decoded := make([][]record.Record, len(batches))
	for i, b := range batches {
		if decoded[i], err = record.Decode(b, batchBytesMax); err != nil {
			return err
		}
	}
	if len(decoded) == 1 {
		s.records = decoded[0]
	} else {
		s.records = slices.Concat(decoded...)
	}
	s.to = read.Next // and it is not released: the records share its memory
	return nil
}

// readVisible reads batches, as they are stored. It leaves out those that nobody is to see.
func readVisible(
	ctx context.Context, log Records, from record.Offset, bytes int,
) (batches [][]byte, read partition.ReadResult, err error) {
	read, err = log.Read(ctx, partition.ReadRequest{Offset: from, MaxBytes: bytes, Isolation: record.ReadCommitted})
	if err != nil {
		return nil, read, err
	}
	batches, err = record.Visible(read.Batches, read.Aborted)
	return batches, read, err
}

// sizeOf is what a record counts against MaxBytes, in bytes.
func sizeOf(r *record.Record) int {
	n := len(r.Key) + len(r.Value)
	for i := range r.Headers {
		n += len(r.Headers[i].Key) + len(r.Headers[i].Value)
	}
	return n
}
