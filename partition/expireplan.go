package partition

import (
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/raftlog"
)

// expiryPlan is the next step of a pass of expiry.
type expiryPlan struct {
	due         bool // the segments from first to last are to become one
	first, last raftlog.SegmentInfo
	needs       *Needs
	keep        func(command []byte) bool
}

// expirable returns the segments from the one with the oldest needed record on that expiry may rewrite. They end before
// the tail of the needs, and by an entry. The last one has a checkpoint at its end.
func expirable(segments []raftlog.SegmentInfo, needs *Needs, upTo raftlog.Index) []raftlog.SegmentInfo {
	end := 0
	for i, seg := range segments {
		if !seg.Sealed || seg.NextOffset > needs.tail || seg.LastIndex > upTo {
			break
		}
		if seg.Checkpointed {
			end = i + 1
		}
	}
	return segmentsFrom(segments[:end], needs.first())
}

// keptIn returns the entries of kept whose segments are still there.
func keptIn(segments []raftlog.SegmentInfo, kept map[raftlog.Index]int64) map[raftlog.Index]int64 {
	out := map[raftlog.Index]int64{}
	for _, seg := range segments {
		if records, ok := kept[seg.FirstIndex]; ok {
			out[seg.FirstIndex] = records
		}
	}
	return out
}

// findExpired plans for the first of the expirable segments that is due and follows an entry. Its span includes the
// condensed segments right before it, up to mergeBytes of them.
func findExpired(
	segments []raftlog.SegmentInfo, needs *Needs, kept map[raftlog.Index]int64, after raftlog.Index, mergeBytes int64,
) expiryPlan {
	halfSettled := func(seg raftlog.SegmentInfo) bool {
		records, known := kept[seg.FirstIndex]
		if !known {
			records = int64(seg.NextOffset - seg.BaseOffset)
		}
		finished := known && records == 0
		return !finished && needs.count(seg.BaseOffset, seg.NextOffset) <= records/2
	}
	condensed := func(seg raftlog.SegmentInfo) bool { return seg.Condensed }
	blocked := len(segments) > 1 && slices.ContainsFunc(segments[1:], halfSettled)
	if !blocked && !slices.ContainsFunc(segments, condensed) {
		return expiryPlan{}
	}
	last := slices.IndexFunc(segments, func(seg raftlog.SegmentInfo) bool {
		return seg.FirstIndex > after && halfSettled(seg)
	})
	if last < 0 {
		return expiryPlan{}
	}
	first := last
	for ; first > 0; first-- {
		before := segments[first-1]
		mergeBytes -= before.Bytes
		if !before.Condensed || mergeBytes < 0 || segments[last].LastIndex-before.FirstIndex >= math.MaxUint32 {
			break
		}
	}
	return expiryPlan{due: true, first: segments[first], last: segments[last], needs: needs}
}
