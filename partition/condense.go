package partition

import (
	"math"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// A pass leaves a frame of each batch and each marker, so that replicas which lack them come to the same state. Below
// the horizon (tombstones.go) no replica lacks them: each has compacted its log up to there, so a checkpoint of its own
// covers them. Records of aborted transactions have gone, too. There a pass condenses segments (raftlog.Log.Condense),
// and merges small ones. So the size of a compacted log depends on its keys, and not on its age.

// span is the sealed segments from first to last, of which a pass makes one.
type span struct {
	first, last raftlog.SegmentInfo
	bytes       int64
	condense    bool // else it is one segment
}

// due says that the span is to be rewritten even if none of its records goes.
func (s span) due() bool {
	return s.condense && (!s.first.Condensed || s.first.FirstIndex != s.last.FirstIndex)
}

// spans divides the sealed segments.
func (r *Replica) spans(horizon record.Offset) []span {
	if r.cfg.MayCondense == nil || !r.cfg.MayCondense() {
		horizon = -1
	}
	s := r.settings.Load()
	if s.RetentionAge >= 0 { // a segment expires with its newest record, so merging would keep the older ones for longer
		return findSpans(r.log.Segments(), horizon, 0)
	}
	return findSpans(r.log.Segments(), horizon, s.SegmentBytes)
}

// findSpans has segments below the horizon condensed, up to the last one that has a checkpoint at its end. It merges
// neighbours among these as long as they have at most mergeBytes together.
func findSpans(segments []raftlog.SegmentInfo, horizon record.Offset, mergeBytes int64) (spans []span) {
	var upTo raftlog.Index
	for _, seg := range segments {
		if seg.Sealed && seg.Checkpointed && seg.NextOffset <= horizon {
			upTo = seg.LastIndex
		}
	}
	for _, seg := range segments {
		switch n := len(spans) - 1; {
		case !seg.Sealed:
		case n >= 0 && seg.LastIndex <= upTo && spans[n].bytes+seg.Bytes <= mergeBytes &&
			seg.LastIndex-spans[n].first.FirstIndex < math.MaxUint32:
			spans[n].last, spans[n].bytes = seg, spans[n].bytes+seg.Bytes
		default:
			spans = append(spans, span{first: seg, last: seg, bytes: seg.Bytes, condense: seg.LastIndex <= upTo})
		}
	}
	return spans
}
