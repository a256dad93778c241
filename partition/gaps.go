package partition

import (
	"context"

	"github.com/flotilla-log/flotilla/proto/record"
)

// knownGaps is the result of a search for the gaps of recoveries.
type knownGaps struct {
	gaps record.Gaps
	end  record.Offset // the high watermark at the search
	// closed says that records follow the newest gap, so only another recovery can change the result.
	closed bool
	// complete is false if a read has failed, or has needed the object store without being allowed to use it.
	complete bool
}

func (k *knownGaps) holdsAt(end record.Offset) bool {
	return k != nil && (k.end == end || k.closed && k.end/record.RecoveryGap == end/record.RecoveryGap)
}

// Gaps returns the gaps that recoveries have left in the committed log. It reads the local log when a gap has appeared
// or grown, and otherwise does no I/O. A gap in the object store is missing until the leader's next upkeep.
func (r *Replica) Gaps() record.Gaps {
	start, end := r.Bounds()
	if end < record.RecoveryGap {
		return record.Gaps{}
	}
	if k := r.gaps.Load(); k.holdsAt(end) {
		return k.gaps
	}
	return r.findGaps(start, end, func(from record.Offset) (record.Read, error) {
		return r.log.ReadBatches(from, end, 1)
	})
}

// findArchivedGaps completes a search that has not been able to read everything.
func (r *Replica) findArchivedGaps(ctx context.Context) {
	start, end := r.Bounds()
	if k := r.gaps.Load(); end < record.RecoveryGap || k.holdsAt(end) && k.complete {
		return
	}
	r.findGaps(start, end, func(from record.Offset) (record.Read, error) {
		res, err := r.ReadLocal(ctx, ReadRequest{Offset: from, MaxBytes: 1})
		return res.Read, err
	})
}

func (r *Replica) findGaps(start, end record.Offset, read record.ReadFunc) record.Gaps {
	k := &knownGaps{end: end}
	inNewest := end - end%record.RecoveryGap - 1
	var err error
	k.gaps, err = record.FindGaps(start, end, func(from record.Offset) (record.Read, error) {
		res, err := read(from)
		if from >= inNewest && len(res.Batches) > 0 && record.CountOf(res.Batches[0]) > 0 {
			k.closed = true
		}
		return res, err
	})
	k.complete = err == nil
	r.gaps.Store(k)
	return k.gaps
}
