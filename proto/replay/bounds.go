package replay

import (
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// This file has the warnings about reads and resets that cannot cover what was asked. They depend only on the bounds
// of a partition, so offsets that compaction or transaction markers leave without a record cause none.

// Lookup returns the offset of a partition's first record at or after a time, or a negative number if there is none.
// It also takes LogStart and LogEnd, and ignores transactions.
type Lookup func(ms int64) (offset int64, _ error)

// LogStart and LogEnd ask a Lookup for the bounds of its partition.
const (
	LogStart int64 = -2
	LogEnd   int64 = -3
)

// warningsMax is how many warnings Abridge keeps.
const warningsMax = 10

// Abridge shortens a long list of warnings, and says how many it has left out.
func Abridge(warnings []string) []string {
	if len(warnings) <= warningsMax+1 {
		return warnings
	}
	return append(warnings[:warningsMax:warningsMax],
		fmt.Sprintf("%d more warnings are not shown: select fewer partitions", len(warnings)-warningsMax))
}

// OpenTransaction is the warning for a read of committed records that stops at stable instead of end.
func OpenTransaction(stable, end int64) string {
	return fmt.Sprintf("the read stops at offset %d instead of %d, because a transaction is open there "+
		"(see 'flotilla txn list')", stable, end)
}

// BeyondEnd is the warning for an offset that a partition has not reached.
func BeyondEnd(offset, end int64) string {
	return fmt.Sprintf("offset %d is beyond the end, which is at %d", offset, end)
}

// Deleted is the warning for a range that begins before the start of a partition.
func Deleted(start int64) string {
	return fmt.Sprintf("the records before offset %d were deleted, by retention or on request", start)
}

// CheckOffset returns a warning if an offset is outside the partition.
func (find Lookup) CheckOffset(offset int64) (warning string, _ error) {
	end, err := find(LogEnd)
	if err != nil {
		return "", err
	}
	if offset > end {
		return BeyondEnd(offset, end), nil
	}
	return find.CheckRetained(offset)
}

// CheckRetained returns a warning if records from an offset on were deleted.
func (find Lookup) CheckRetained(offset int64) (warning string, _ error) {
	start, err := find(LogStart)
	if err != nil || max(offset, 0) >= start {
		return "", err
	}
	return Deleted(start), nil
}

// leadingGapMax is how many offsets without a record, such as transaction markers, CheckTime expects at a log's start.
const leadingGapMax = 64

// CheckTime returns a warning if records from a time on may have been deleted. The timestamps of deleted records are
// unknown, so it warns if the oldest remaining record is not earlier. It looks for that record only if the time leads
// near the start, because a read of recent records must not depend on the object store.
func (find Lookup) CheckTime(ms int64) (warning string, _ error) {
	start, err := find(LogStart)
	if err != nil || start == 0 || ms > time.Now().UnixMilli() {
		return "", err
	}
	first, err := find(max(ms, 0))
	reached := first
	if err == nil && first < 0 {
		reached, err = find(LogEnd)
	}
	if err != nil || reached-start > leadingGapMax {
		return "", err
	}
	oldest, err := find(0)
	if err != nil || first != oldest {
		return "", err
	}
	return Deleted(start) + ", and some may have been in the requested time range", nil
}

// Target is what a reset has asked for. At most one field is set, and none for the start or the end.
type Target struct {
	Offset, Shift, TimeMs *int64
}

// Move is the reset of one partition.
type Move struct {
	From, To int64
	Find     Lookup
}

// Check returns a warning for each move that the bounds of its partition keep from the target, and "" for the others.
// With an error, it returns the warnings found until then.
func (t Target) Check(moves []Move) (warnings []string, err error) {
	warnings = make([]string, len(moves))
	late, err := t.afterAllRecords(moves)
	for i := 0; err == nil && i < len(moves); i++ {
		switch m := moves[i]; {
		case t.Offset != nil && *t.Offset > m.To:
			warnings[i] = m.toEnd()
		case t.Offset != nil && *t.Offset < m.To:
			warnings[i] = m.toStart()
		case t.Shift != nil:
			warnings[i], err = m.checkShift(*t.Shift)
		case t.TimeMs != nil:
			warnings[i], err = m.Find.CheckTime(*t.TimeMs)
			if late && warnings[i] == "" {
				warnings[i] = m.toEnd()
			}
		}
	}
	return warnings, err
}

// afterAllRecords reports whether the target is a time that no partition has reached. An idle partition beside others
// is normal, and gets no warning.
func (t Target) afterAllRecords(moves []Move) (bool, error) {
	if t.TimeMs == nil {
		return false, nil
	}
	for _, m := range moves {
		offset, err := m.Find(max(*t.TimeMs, 0))
		if err != nil || offset >= 0 {
			return false, err
		}
	}
	return true, nil
}

func (m Move) checkShift(n int64) (warning string, _ error) {
	from, to := record.Offset(m.From), record.Offset(m.To)
	moved := record.Distance(from, to) - record.Distance(to, from)
	if moved == n {
		return "", nil
	}
	bound, warning := LogEnd, m.toEnd()
	if moved > n {
		bound, warning = LogStart, m.toStart()
	}
	if moved == m.To-m.From {
		return warning, nil
	}
	// The distance across the gap of a recovery can be inexact, so the partition has to confirm its bound.
	offset, err := m.Find(bound)
	if err != nil || offset != m.To {
		return "", err
	}
	return warning, nil
}

func (m Move) toEnd() string {
	return fmt.Sprintf("the target is beyond the end, so the reset moves to the end, at offset %d", m.To)
}

func (m Move) toStart() string {
	if m.To == 0 {
		return "the target is before the start, so the reset moves to offset 0"
	}
	return "the target is before the start, so the reset moves to the start: " + Deleted(m.To)
}
