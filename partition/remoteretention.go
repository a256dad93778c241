package partition

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/partition/internal/archive"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
)

// retainedInTiers is retainedFrom for the objects followed by the local entries that are not archived.
func (r *Replica) retainedInTiers(ctx context.Context, s *Settings, now time.Time) record.Offset {
	segments := r.log.Segments() // first: the catalog has what is evicted meanwhile
	c, logStart := r.catalog()
	if c.End.Offset <= logStart {
		return retainedFrom(segments, s, now)
	}
	if s.RetentionAge < 0 && s.RetentionBytes < 0 {
		return 0
	}
	segments = segmentsFrom(segments, c.End.Offset)
	end := c.End.Position
	if s.RetentionBytes >= 0 {
		end += r.bytesAfter(segments, c.End.Index)
	}
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	to, err := r.withPages(ctx, c).Skip(func(e archive.Entry) bool {
		return e.NextOffset <= logStart || s.RetentionBytes >= 0 && end-e.End().Position >= s.RetentionBytes ||
			s.RetentionAge >= 0 && e.Newest < now.Add(-s.RetentionAge).UnixMilli()
	})
	if err != nil {
		r.logger.Warn("retention could not read the catalog; will retry", "partition", r.cfg.Name, "error", err)
	}
	if to != c.End {
		return to.Offset
	}
	return max(to.Offset, retainedFrom(segments, s, now))
}

// bytesAfter is the size of the entries after an index. If an earlier leader archived part of the first segment, only
// the rest counts. An error makes the size too small, so that retention keeps more.
func (r *Replica) bytesAfter(segments []raftlog.SegmentInfo, index raftlog.Index) (n int64) {
	for _, seg := range segments {
		if seg.FirstIndex > index {
			n += seg.Bytes
		} else if rest, err := r.log.Export(index+1, min(seg.LastIndex, r.passed())); err == nil {
			n += rest.Info().SegmentBytes
			rest.Close()
		}
	}
	return n
}

// evictable is what the keeper may remove because it is archived. Replica.Command reads only the local log, so the
// commands that the Machine refers to stay, whatever the local start is.
func (r *Replica) evictable() (record.Offset, raftlog.Index) {
	c, logStart := r.catalog()
	if c.LocalStart <= logStart {
		return 0, 0
	}
	r.indexBeforeEviction(c.LocalStart)
	_, upTo := r.removable() // first: any reference that the Machine adds later is to a later entry
	if m, ok := r.cfg.Machine.(interface{ OldestCommand() (raftlog.Index, bool) }); ok {
		if oldest, found := m.OldestCommand(); found {
			upTo = min(upTo, oldest-1)
		}
	}
	return c.LocalStart, upTo
}

// hasArchived reports whether readable records are in the object store.
func (r *Replica) hasArchived() bool {
	c, logStart := r.catalog()
	return c.End.Offset > logStart
}
