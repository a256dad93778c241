package record

import (
	"math"
	"slices"
)

// RecoveryGap is the number of offsets that a partition skips when it is recovered from a lost quorum. Its lost
// records may have had any of the next offsets, and readers may hold positions among them. Empty batches fill the gap.
const RecoveryGap Offset = 1_000_000_000_000

// Distance counts the offsets from one up to another, without the gaps of recoveries. It is 0 if from is not before to.
// The result is wrong if one of them lies within a gap, as a log start or a reader's position can: use Gaps.Distance
// for those. It is too low if the count itself comes close to RecoveryGap.
func Distance(from, to Offset) int64 {
	const lostMax = RecoveryGap / 1000 // A remainder that close to a whole gap begins at a lost record.
	rest := max(to-from, 0) % RecoveryGap
	if rest > RecoveryGap-lostMax {
		return 0
	}
	return int64(rest)
}

// Gaps locates the newest gaps that recoveries have left in a log. Each element is the offset that follows RecoveryGap
// offsets without records, the highest first. Unused elements are 0, so the zero value knows of no gap.
type Gaps [17]Offset // a cluster can be recovered that often

// FindGaps finds the gaps in a log that has the offsets from start up to end. It reads nothing unless end has reached
// RecoveryGap. With an error, it returns the gaps that it has found until then.
//
// The gaps are stored nowhere, but each recovery skips a multiple of RecoveryGap. So the nth gap has the offset before
// n*RecoveryGap, and ends at the next batch with records.
func FindGaps(start, end Offset, read ReadFunc) (gaps Gaps, _ error) {
	found, newest := 0, end/RecoveryGap
	for n := newest; n >= max(start/RecoveryGap, 1) && n > newest-Offset(len(gaps)); n-- {
		inside := max(n*RecoveryGap-1, start)
		next, hasNext, err := firstBatch(inside, end, read)
		if err != nil {
			return gaps, err
		}
		to := end
		if hasNext {
			to = next.BaseOffset
		}
		if to <= inside {
			continue
		}
		_, hasRecords, err := firstBatch(max(to-RecoveryGap, start), inside, read)
		if err != nil {
			return gaps, err
		}
		if !hasRecords { // otherwise the log has reached such offsets without a recovery
			gaps[found], end = to, to-RecoveryGap
			found++
		}
	}
	return gaps, nil
}

// Known returns the elements that are used.
func (g Gaps) Known() []Offset {
	if i := slices.Index(g[:], 0); i >= 0 {
		return g[:i]
	}
	return g[:]
}

// Pass returns the offset that follows the gap in which o lies, or o if that lies in none.
func (g Gaps) Pass(o Offset) Offset {
	for _, end := range slices.Backward(g.Known()) {
		if end-RecoveryGap <= o && o < end {
			o = end
		}
	}
	return o
}

// Distance is the function Distance for offsets that may lie within a gap.
func (g Gaps) Distance(from, to Offset) int64 { return Distance(g.Pass(from), g.Pass(to)) }

// Shift returns the offset that is n after o, or before it if n is negative. The gaps do not count. o must not be
// negative, and the result may lie outside the log.
func (g Gaps) Shift(o Offset, n int64) Offset {
	o = g.Pass(o)
	if n < 0 {
		for _, end := range g.Known() {
			if end <= o && int64(end-o) > n {
				o, n = end-RecoveryGap, n+int64(o-end)
			}
		}
		return o + Offset(n)
	}
	for _, end := range slices.Backward(g.Known()) {
		if begin := end - RecoveryGap; begin >= o && int64(begin-o) <= n {
			o, n = end, n-int64(begin-o)
		}
	}
	return o + min(Offset(n), math.MaxInt64-o)
}
