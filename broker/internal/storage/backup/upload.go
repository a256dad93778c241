package backup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/raftlog"
)

// smallRangesMax bounds the small ranges at the end of a log. Each backup of a slow partition adds one, and each
// becomes a file at a restore. At the limit they are uploaded again as one.
const smallRangesMax = 32

// upload stores the cut of all partitions of the session. A partition that fails does not stop the others.
func (s *session) upload(known logs) *uploadResult {
	queue := make(chan *source, len(s.sources))
	for _, p := range s.sources {
		if p.hasRecords() {
			p.uncounted = p.replica.Status().Bytes
			s.progress.add(0, p.uncounted)
		}
		queue <- p
	}
	close(queue)
	var g panics.Group
	var workers [transfers]*uploader
	for i := range workers {
		workers[i] = &uploader{ctx: s.ctx, store: s.cfg.Store, clusterID: s.clusterID(), done: logs{},
			allowsGaps: s.route.Metadata.Level() >= feature.BackupGaps, progress: &s.progress, lists: &s.done}
		g.Go(func() error { return workers[i].run(queue, known) })
	}
	result := &uploadResult{Logs: logs{}}
	if err := g.Wait(); err != nil {
		result.Error = err.Error()
	}
	if err := s.ctx.Err(); err != nil { // the pins may have gone early
		return &uploadResult{Error: err.Error()}
	}
	for _, w := range workers {
		result.Bytes += w.bytes
		maps.Copy(result.Logs, w.done)
		for _, group := range w.pending {
			delete(result.Logs, group)
		}
	}
	return result
}

func (u *uploader) run(queue <-chan *source, known logs) (failed error) {
	for p := range queue {
		err := u.addLog(p.handle.Group, func(tiered *section) (*partitionLog, error) {
			return u.uploadLog(p, known[p.handle.Group], tiered)
		})
		p.pin.Release()
		if err == nil {
			p.advance(u.progress, p.uncounted) // the rest was reused
			continue
		}
		if failed = fmt.Errorf("%s: %w", p.handle.Name(), err); p.handle.Open() == p.replica {
			return failed // the fault is not that of one replica
		}
	}
	if err := u.flush(); err != nil {
		return err
	}
	return failed
}

// addLog adds a log to done. upload returns the log, and writes its Tiered to a section.
func (u *uploader) addLog(group transport.GroupID, upload func(tiered *section) (*partitionLog, error)) error {
	own := &spool{dir: u.lists.dir}
	defer own.close()
	tiered := own.begin()
	l, err := upload(&tiered)
	if err != nil {
		return err
	}
	inPack := slices.ContainsFunc(l.local(), u.unsent)
	l.spooled.Tiered = tiered
	if err := l.moveTo(u.lists); err != nil {
		return err
	}
	u.done[group] = l
	if inPack {
		u.pending = append(u.pending, group)
	}
	return nil
}

func (u *uploader) uploadLog(p *source, known *partitionLog, tiered *section) (l *partitionLog, err error) {
	l = &partitionLog{}
	cut, err := p.cut.Encode()
	if err == nil {
		l.Cut, err = u.addCheckpoint(cut, p.cut.Index)
	}
	if err != nil || !p.hasRecords() {
		return l, err
	}
	if l.Compaction = p.pin.Compaction; p.pin.Start > 0 {
		if l.Begin, err = u.addCheckpoint(p.pin.Begin, p.pin.Start); err != nil {
			return nil, err
		}
	}
	// onDisk has the tiered objects that can be among Ranges.
	onDisk := &partitionLog{condensed: p.replica.CondensedEnd() > 0}
	l.Lost, err = u.listTiered(p, func(x extent) error {
		if x.Info.FirstIndex > p.pin.Start {
			onDisk.Tiered = append(onDisk.Tiered, x)
		}
		return tiered.add(x)
	})
	if err != nil {
		return nil, err
	}
	known, err = known.inMemory()
	if err != nil {
		return nil, err
	}
	stored := candidates(onDisk, known, p.replica.SaltAt)
	if !p.continues(stored) {
		stored = candidates(onDisk, nil, nil)
	}
	l.Ranges, err = cover(p.pin.Start+1, p.cut.Index, stored, func(first, last raftlog.Index) (extent, error) {
		x, err := u.addRange(p.replica, first, last)
		if err == nil {
			p.advance(u.progress, x.Info.Size)
		}
		return x, err
	})
	return l, err
}

// continues reports whether the log has the same history as the ranges of an earlier backup. It does not if committed
// entries were lost, as with flush=os, or if a clone took that backup. As in Raft, the last entry speaks for all.
func (p *source) continues(stored []extent) bool {
	for _, x := range slices.Backward(stored) {
		if x.Salt == 0 || x.Info.LastIndex <= p.pin.Start || x.Info.LastIndex > p.cut.Index {
			continue
		}
		export, err := p.replica.Export(x.Info.LastIndex, x.Info.LastIndex)
		if err != nil {
			return false
		}
		own := export.Info()
		export.Close()
		return own.LastTerm == x.Info.LastTerm && own.NextOffset == x.Info.NextOffset
	}
	return true
}

// candidates returns the stored ranges that a log may reuse, in order of preference. known may be nil.
//
// Committed entries are the same on all replicas, until compaction. Then only ranges of the very same segment files
// fit: an older range could hold a record whose tombstone has since been removed from a later segment. The same
// holds once settled records were removed, because replicas have different gaps, and a range cannot begin inside one.
func candidates(l, known *partitionLog, saltAt func(raftlog.Index) uint64) (out []extent) {
	compacted := l.condensed
	if !compacted {
		out = slices.DeleteFunc(slices.Clone(l.Tiered), func(x extent) bool { return !x.isRange() })
	}
	if known == nil {
		return out
	}
	compacted = compacted || known.Compaction.Clean > 0 ||
		slices.ContainsFunc(known.Ranges, func(x extent) bool { return x.Info.Condensed })
	for _, x := range withoutSmallTail(known.Ranges) {
		if x.Salt != 0 && (!compacted || x.Salt == saltAt(x.Info.FirstIndex)) {
			out = append(out, x)
		}
	}
	return out
}

// withoutSmallTail applies smallRangesMax to the ranges of the last segment.
func withoutSmallTail(ranges []extent) []extent {
	n := len(ranges)
	for n > 0 && ranges[n-1].Info.Size < packedBytesMax && ranges[n-1].Salt == ranges[len(ranges)-1].Salt {
		n--
	}
	if len(ranges)-n < smallRangesMax {
		return ranges
	}
	return ranges[:n]
}

// cover returns adjoining ranges from first to last. It calls upload for the entries that no stored range begins with.
// upload may end sooner than it is asked to.
func cover(
	first, last raftlog.Index, stored []extent, upload func(first, last raftlog.Index) (extent, error),
) (ranges []extent, err error) {
	stored = slices.DeleteFunc(stored, func(x extent) bool { return x.Info.LastIndex > last })
	slices.SortStableFunc(stored, func(a, b extent) int { return cmp.Compare(a.Info.FirstIndex, b.Info.FirstIndex) })
	for first <= last {
		for len(stored) > 0 && stored[0].Info.FirstIndex < first {
			stored = stored[1:]
		}
		var x extent
		switch {
		case len(stored) == 0:
			x, err = upload(first, last)
		case stored[0].Info.FirstIndex > first:
			x, err = upload(first, stored[0].Info.FirstIndex-1)
		default:
			x = stored[0]
		}
		if err != nil {
			return nil, err
		}
		ranges, first = append(ranges, x), x.Info.LastIndex+1
	}
	return ranges, nil
}
