package replay

import (
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// NoTime stands for a missing timestamp.
	NoTime int64 = -1
	// LandingsMax is the number of partitions for which one preview calls Land.
	LandingsMax = 1024
)

const (
	// toleranceMs is how far the clocks of producers may disagree without a warning.
	toleranceMs = 5 * 60 * 1000
	// readsMax bounds the reads of Land, and decodedBytesMax one decompressed batch.
	readsMax        = 4
	decodedBytesMax = 64 << 20
)

// Landing describes the first record that a reader gets after a seek.
type Landing struct {
	// TimestampMs is NoTime if no record was found, as at the end of a partition.
	TimestampMs int64
	// Warning is set if a seek by time has stopped at a record whose timestamp is out of order.
	Warning string
}

// errLanded ends a walk.
var errLanded = errors.New("landed")

// Land reads the record at or after an offset. soughtMs is the time that led to the offset, or NoTime.
//
// A seek by time stops at the first record whose timestamp is not earlier. One record from a wrong clock therefore
// captures all seeks up to its timestamp. Land warns if the record is in the future, or if one of the next few batches
// has a record from well before soughtMs.
func Land(read record.ReadFunc, at record.Offset, soughtMs int64, now time.Time) (Landing, error) {
	s := landingSearch{Landing: Landing{TimestampMs: NoTime}, from: at, soughtMs: soughtMs, nowMs: now.UnixMilli()}
	for range readsMax {
		res, err := read(s.from)
		if err != nil {
			return s.Landing, err
		}
		err = walk(res.Batches, decodedBytesMax, s.visit)
		if res.Release != nil {
			res.Release()
		}
		if errors.Is(err, errLanded) {
			break
		}
		if err != nil || res.Next <= s.from {
			return s.Landing, err
		}
		s.from = res.Next
	}
	return s.Landing, nil
}

type landingSearch struct {
	Landing
	soughtMs, nowMs int64
	from            record.Offset // of the current read
	found           bool
	offset          record.Offset // of the record that was found
}

// walk accepts several batches in one slice, which is how a client receives them.
func walk(batches [][]byte, bytesMax int, visit func(*record.Record) error) error {
	for _, data := range batches {
		for len(data) > 0 {
			batch, rest, err := record.Next(data)
			if err != nil {
				return err
			}
			data = rest
			h, err := record.ParseHeader(batch)
			if err == nil && !h.Attributes.IsControl() {
				err = record.Walk(batch, bytesMax, visit)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *landingSearch) visit(r *record.Record) error {
	if r.Offset < s.from {
		return nil
	}
	if !s.found {
		s.found, s.offset, s.TimestampMs = true, r.Offset, r.Timestamp
	}
	if s.soughtMs < 0 || s.TimestampMs < s.soughtMs { // the record's timestamp has not stopped the seek
		return errLanded
	}
	var problem string
	switch future := s.nowMs + toleranceMs; {
	case s.TimestampMs > future && s.soughtMs <= future:
		problem = "is in the future"
	case r.Timestamp >= 0 && r.Timestamp < s.soughtMs-toleranceMs:
		problem = fmt.Sprintf("is out of order (offset %d has %s)", r.Offset, FormatTime(r.Timestamp))
	default:
		return nil
	}
	s.Warning = fmt.Sprintf("the seek by time stops at offset %d, whose timestamp %s %s, so older records may follow",
		s.offset, FormatTime(s.TimestampMs), problem)
	return errLanded
}
