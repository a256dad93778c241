package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/properties"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/search"
	"github.com/flotilla-log/flotilla/proto/replay"
	typed "github.com/flotilla-log/flotilla/proto/units"
)

// A fetch asks for the size that its records probably have, within these bounds.
const scanFetchMin, scanFetchMax = 64 << 10, 1 << 20

// scan looks for records in one partition.
type scan struct {
	broker  Broker
	tp      api.TopicPartition
	matcher *search.Matcher
	bytes   int // that may still be read
	until   time.Time
	decoder *schemaDecoder

	newest bool // the scan goes backwards

	// rows are the matches that are nearest to origin, in the direction of the scan.
	rows []recordRow
	seen int
	// start and end are those of the log. The scan has covered all offsets between origin and reached.
	start, end, origin, reached record.Offset
	next                        record.Offset  // of forwards
	recordBytes                 int            // the mean in the last read
	cut                         bool           // it ended for bytes or until
	warning                     string         // about the start
	bounds                      record.Offsets // as of the last read
	err                         error          // the result of run
}

// run begins at the cursor. With noCursor it begins where the form's fields from and at say.
func (s *scan) run(ctx context.Context, from, at string, cursor record.Offset) error {
	start, err := s.broker.ListOffsetAnywhere(ctx, s.tp, api.Position{Kind: api.PositionEarliest})
	if err != nil {
		return err
	}
	end, err := s.broker.ListOffsetAnywhere(ctx, s.tp, api.Position{Kind: api.PositionLatest})
	if err != nil {
		return err
	}
	s.start, s.end = start.Offset, end.Offset
	if cursor == noCursor {
		if cursor, err = s.locate(ctx, from, at); err != nil {
			return err
		}
	}
	if cursor < s.start {
		s.warning = replay.Deleted(int64(s.start))
	} else if cursor > s.end {
		s.warning = replay.BeyondEnd(int64(cursor), int64(s.end))
	}
	s.origin = min(max(cursor, s.start), s.end)
	if s.newest {
		return s.backwards(ctx)
	}
	err = s.forwards(ctx, s.origin, s.end)
	s.reached = min(s.next, s.end)
	return err
}

// locate returns the offset that the form's fields mean. It may be outside the log.
func (s *scan) locate(ctx context.Context, from, at string) (record.Offset, error) {
	switch from {
	case "newest":
		return s.end, nil
	case "offset":
		n, err := strconv.ParseInt(at, 10, 64)
		if err != nil || n < 0 {
			return 0, api.Errorf(api.CodeInvalidRequest, "%q is not an offset: use a number, 0 or greater", at)
		}
		return record.Offset(n), nil
	case "time":
		ms, err := parseTime(at)
		if err != nil {
			return 0, err
		}
		s.warning, err = anywhere.Lookup(ctx, s.broker, s.tp).CheckTime(ms)
		if err != nil {
			return 0, err
		}
		found, err := s.broker.ListOffsetAnywhere(ctx, s.tp, api.Position{Kind: api.PositionTimestamp, Timestamp: ms})
		if err != nil || found.Offset < 0 {
			return s.end, err
		}
		return min(found.Offset, s.end), nil
	}
	return s.start, nil
}

// parseTime returns Unix milliseconds. A time without a zone is UTC, as on the command line.
func parseTime(s string) (int64, error) {
	ms, err := typed.ParseTime(s, time.Now())
	if err != nil {
		return 0, api.Errorf(api.CodeInvalidRequest, "%v", err)
	}
	return ms, nil
}

// backwards collects the last matches before origin. If the records of one page exceed the limits, it begins once more
// with a single record, so that every page makes progress.
func (s *scan) backwards(ctx context.Context) error {
	gaps, err := record.FindGaps(s.start, s.end, anywhere.ReadFunc(ctx, s.broker, s.tp))
	if err != nil {
		return err
	}
	budget := s.bytes
	err = s.stepBack(ctx, gaps, recordsShown)
	if err != nil || !s.cut || s.reached < s.origin {
		return err
	}
	s.bytes, s.until = budget, time.Now().Add(scanTime)
	return s.stepBack(ctx, gaps, 1)
}

// stepBack reads ever larger chunks towards the start until there are enough matches. It discards a chunk that it
// cannot finish, because the next page would skip the rest of that chunk.
func (s *scan) stepBack(ctx context.Context, gaps record.Gaps, step int) error {
	var found []recordRow
	s.reached = s.origin
	for s.reached > s.start && len(found) < recordsShown {
		from, seen := max(s.start, gaps.Shift(s.reached, -int64(step))), s.seen
		s.rows = nil
		if err := s.forwards(ctx, from, s.reached); err != nil {
			return err
		}
		if s.cut {
			s.seen = seen
			break
		}
		slices.Reverse(s.rows)
		found = append(found, s.rows...)
		s.reached = from
		step = max(1, min(4*step, s.bytes/max(s.recordBytes, 1)))
	}
	s.rows = found[:min(len(found), recordsShown)]
	if len(s.rows) == recordsShown {
		s.reached = s.rows[recordsShown-1].Offset
	}
	return nil
}

// full says that no more matches are wanted.
func (s *scan) full() bool { return !s.newest && len(s.rows) >= recordsShown }

// forwards collects matches with offsets in [from, to).
func (s *scan) forwards(ctx context.Context, from, to record.Offset) error {
	for s.next = from; s.next < to && !s.full(); {
		if s.cut = s.bytes <= 0 || time.Now().After(s.until); s.cut {
			return nil
		}
		likely := int64(min(to-s.next, scanFetchMax)) * int64(s.recordBytes)
		req := api.FetchAnywhereRequest{TopicPartition: s.tp, Offset: s.next,
			MaxBytes: min(s.bytes, int(min(max(likely, scanFetchMin), scanFetchMax)))}
		read, err := s.broker.FetchAnywhere(ctx, req)
		if err != nil {
			return err
		}
		s.bytes -= max(read.Bytes, 1<<10)
		s.bounds, s.recordBytes = read.Offsets, meanRecordBytes(&read)
		fates := s.fates(ctx, req, &read)
		for _, b := range read.Batches {
			if err := s.take(b, fates, to); err != nil {
				return err
			}
		}
		if read.Next <= req.Offset {
			return nil // retention was faster
		}
		if !s.full() {
			s.next = read.Next
		}
	}
	return nil
}

func meanRecordBytes(read *api.FetchResult) int {
	records := 0
	for _, b := range read.Batches {
		records += record.CountOf(b)
	}
	return read.Bytes / max(records, 1)
}

// fates says what became of the transactions in a read. It asks only if there are any.
func (s *scan) fates(
	ctx context.Context, req api.FetchAnywhereRequest, read *api.FetchResult,
) func(record.Header) string {
	var aborted []record.AbortedTransaction
	if slices.ContainsFunc(read.Batches, func(b []byte) bool {
		h, err := record.ParseHeader(b)
		return err == nil && h.Attributes.IsTransactional()
	}) {
		req.Isolation = record.ReadCommitted
		if r, err := s.broker.FetchAnywhere(ctx, req); err == nil {
			aborted = r.Aborted
		}
	}
	return func(h record.Header) string {
		switch {
		case !h.Attributes.IsTransactional():
			return ""
		case h.BaseOffset >= read.Stable:
			return "not yet visible to read_committed consumers"
		case slices.ContainsFunc(aborted, func(a record.AbortedTransaction) bool {
			return a.ProducerID == h.ProducerID && a.FirstOffset <= h.BaseOffset
		}):
			return "aborted: not visible to read_committed consumers"
		}
		return "committed"
	}
}

// take looks at the records of a batch with offsets in [s.next, to).
func (s *scan) take(batch []byte, fate func(record.Header) string, to record.Offset) error {
	h, err := record.ParseHeader(batch)
	if err != nil || h.Attributes.IsControl() {
		return err
	}
	decoders <- struct{}{}
	defer func() { <-decoders }()
	by := "the producer"
	if h.Attributes.TimestampType() == record.LogAppendTime {
		by = "the broker"
	}
	err = record.Walk(batch, batchBytes, func(r *record.Record) error {
		if r.Offset < s.next || r.Offset >= to || s.full() {
			return nil
		}
		s.next = r.Offset + 1
		key, value := s.decoder.record(r)
		r.Key, r.Value, r.Headers = key.data, value.data, properties.Complete(r)
		s.seen++
		matches := s.matcher.Match(r, value.plain)
		if !matches {
			return nil
		}
		row := recordRow{
			Partition: s.tp.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Key: key.content(),
			Value:  value.content(),
			TimeBy: by, Compression: h.Attributes.Compression().String(), Producer: h.ProducerID, Transaction: fate(h),
		}
		for _, f := range r.Headers[:min(len(r.Headers), headersShown)] {
			row.Headers = append(row.Headers, headerRow{f.Key, headerContent(f)})
		}
		if s.rows = append(s.rows, row); s.newest && len(s.rows) > recordsShown {
			s.rows = slices.Delete(s.rows, 0, 1)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%s/%d: the batch at offset %d: %w", s.tp.Topic, s.tp.Partition, h.BaseOffset, err)
	}
	return nil
}
