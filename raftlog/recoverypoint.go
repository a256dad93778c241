package raftlog

import (
	"io"
	"path/filepath"
	"slices"
)

// A recovery point is the position in the active segment from which Open scans after a crash. It is stored as the
// segment's index file, exactly as Close writes it. So the files look like those of a log that was closed at that
// position, opened again, and appended to. Releases that know no recovery points scan the whole segment.
//
//  1. The frames that an index describes are durable before the index is written.
//  2. The index is removed before any of those frames is (cutFiles).
//  3. Writing the index counts as Log.background, for which everybody waits who seals, cuts or removes a segment.
//  4. The index only saves work. If it is bad, or the next frame does not fit it, Open scans the whole segment.

// preallocateKept is the preallocated space that a log may keep however little it writes.
const preallocateKept = 128 << 10

// RecoveryBytes is how many bytes Open would scan after a crash, as far as AdvanceRecoveryPoint can spare them. It does
// not wait for the disk.
func (l *Log) RecoveryBytes() int64 {
	frames, zeros := l.afterRecoveryPoint()
	return frames + zeros
}

func (l *Log) afterRecoveryPoint() (frames, zeros int64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	seg := l.active()
	if seg == nil || seg.empty() {
		return 0, 0
	}
	return seg.end - seg.recoveryPoint, max(seg.allocated-seg.end-preallocateKept, 0)
}

// AdvanceRecoveryPoint syncs the log and writes the active segment's index, so that Open need not scan what is stored
// by now. Appends go on meanwhile. A log that has more preallocated space than it has written since the last call also
// releases that space. Only a failed sync of the segment poisons the log.
func (l *Log) AdvanceRecoveryPoint() error {
	l.adm.Lock()
	defer l.adm.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	frames, zeros := l.afterRecoveryPoint()
	if zeros > frames {
		l.giveBack()
	}
	if frames == 0 {
		return nil
	}
	seg, prefix := l.storedPrefix()
	if err := l.syncUpTo(prefix.rec.last); err != nil {
		return err
	}
	if begun := l.beginIndex(seg, prefix.rec.end); !begun {
		return l.usable()
	}
	defer l.background.Done()
	end, err := l.updateIndex(seg, prefix)
	if err != nil {
		return err
	}
	l.mu.Lock()
	seg.indexEnd = end
	seg.recoveryPoint = prefix.rec.end
	l.mu.Unlock()
	l.thinIndex()
	return nil
}

// storedPrefix describes the active segment between two appends, so a failed append takes none of these frames back.
// The caller holds adm, which keeps all others from removing them.
func (l *Log) storedPrefix() (*segment, cut) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.RLock()
	defer l.mu.RUnlock()
	seg := l.active()
	return seg, cut{rec: seg.record(false), points: slices.Clone(seg.points), list: slices.Clone(seg.aborted)}
}

// beginIndex joins Log.background, unless the segment was sealed or the log has failed meanwhile.
func (l *Log) beginIndex(seg *segment, end int64) bool {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	if l.active() != seg || l.usable() != nil {
		return false
	}
	l.indexed = end
	l.background.Add(1)
	return true
}

// scanNewest is rebuild that begins at the recovery point if there is a usable one, unless deep is true.
func (s *survey) scanNewest(seg *segment, file io.ReaderAt, size int64, deep bool) (*badFrame, error) {
	prefix, ok := s.recoveryPoint(seg, size)
	if deep || !ok {
		return s.rebuild(seg, file, size)
	}
	seg.restore(prefix.rec)
	seg.points, seg.aborted, seg.recoveryPoint = prefix.points, prefix.list, prefix.rec.end
	bad, err := s.scanRest(seg, file, size)
	if err != nil || seg.end > prefix.rec.end {
		return bad, err
	}
	// The index may name a higher generation than its last frame has, and than a valid next frame. Only a whole scan
	// can tell such a frame from a leftover.
	nothing, _, err := zeros(file, seg.end, min(seg.end+frameHeaderSize, size))
	if err != nil || !nothing {
		return s.rebuild(seg, file, size)
	}
	return bad, nil
}

// recoveryPoint reads what the newest segment's index says about its first frames. It ignores an index of so few
// bytes that verifying them costs no further read.
func (s *survey) recoveryPoint(seg *segment, size int64) (_ cut, ok bool) {
	if s.cut != nil || s.closed == nil || s.closed.header != seg.header {
		return cut{}, false
	}
	b, err := s.whole(filepath.Base(seg.idxPath), indexSizeMax(s.closed.end))
	if err != nil {
		return cut{}, false
	}
	rec, points, err := decodeIndex(b)
	if err != nil || rec.end <= indexInterval || rec.end > size {
		return cut{}, false
	}
	list, err := readAborted(s.fs, seg, rec.aborted)
	return cut{rec: rec, points: points, list: list}, err == nil
}
