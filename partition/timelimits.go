package partition

import (
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// ErrInvalidTimestamp means that a record's timestamp is further from the leader's clock than the topic allows. The
// whole batch is refused.
var ErrInvalidTimestamp = errors.New("timestamp out of range")

// checkTimestamps applies the topic's limits to the timestamps that a producer has set.
func checkTimestamps(s *Settings, times record.TimeRange, now func() time.Time) error {
	if s.LogAppendTime || s.TimestampAfterMax == 0 && s.TimestampBeforeMax == 0 {
		return nil
	}
	nowMs := now().UnixMilli()
	refuse := func(ms, limit int64, side string) error {
		return fmt.Errorf("%w: %d is more than %d ms %s the broker's time, %d (message.timestamp.%s.max.ms)",
			ErrInvalidTimestamp, ms, limit, side, nowMs, side)
	}
	if limit := s.TimestampAfterMax.Milliseconds(); s.TimestampAfterMax > 0 && times.Max > nowMs+limit {
		return refuse(times.Max, limit, "after")
	}
	if limit := s.TimestampBeforeMax.Milliseconds(); s.TimestampBeforeMax > 0 && times.Min < nowMs-limit {
		return refuse(times.Min, limit, "before")
	}
	return nil
}

// untimelyMax is how many records an error about timestamps names.
const untimelyMax = 1000

// untimelyError is ErrInvalidTimestamp with the records that caused it. errors.As finds them as a
// *record.RejectedError, but the error is not record.ErrInvalid.
type untimelyError struct {
	error
	rejected record.RejectedError
}

func (e *untimelyError) Unwrap() error { return e.error }

func (e *untimelyError) As(target any) bool {
	rejected, ok := target.(**record.RejectedError)
	if ok {
		*rejected = &e.rejected
	}
	return ok
}

// checkBatchTimestamps is checkTimestamps with an error that names the records (KIP-467). limit bounds the decompressed
// batch, in bytes.
func checkBatchTimestamps(s *Settings, batch []byte, times record.TimeRange, limit int, now func() time.Time) error {
	err := checkTimestamps(s, times, now)
	if err == nil {
		return nil
	}
	out, index := &untimelyError{error: err}, int32(0)
	_ = record.Walk(batch, limit, func(r *record.Record) error { // the batch has been inspected
		own := record.TimeRange{Min: r.Timestamp, Max: r.Timestamp}
		if r.Timestamp != record.NoTimestamp && len(out.rejected.Records) < untimelyMax {
			if err := checkTimestamps(s, own, now); err != nil {
				out.rejected.Records = append(out.rejected.Records, record.Rejection{Index: index, Reason: err.Error()})
			}
		}
		index++
		return nil
	})
	return out
}
