package raftlog

import (
	"errors"
	"fmt"
)

// Close syncs, waits for what runs in the background, and writes the newest segment's index, so that the next Open need
// not scan. Reads that are under way finish. Rewrite ends early. Of a poisoned log no index is written. Close again
// returns nil.
func (l *Log) Close() error {
	l.closing.Store(true)
	l.rewriting.Lock()
	defer l.rewriting.Unlock()
	l.reclaiming.Wait()
	l.adm.Lock()
	defer l.adm.Unlock()
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.smu.Lock()
	defer l.smu.Unlock()
	if l.closed.Load() {
		return nil
	}
	l.background.Wait()
	var err error
	if l.failure.Load() == nil {
		err = l.finish()
	}
	l.closed.Store(true)
	l.tail.budget.leave(l)
	l.files.close()
	return errors.Join(err, l.lock.Close())
}

// finish shortens the newest segment's file to its last frame, syncs it, and then writes its index. An index whose end
// is the end of the file spares the next Open the scan: whoever stores more makes the file longer, and whoever shortens
// it removes the index before.
func (l *Log) finish() error {
	seg := l.active()
	if seg == nil || seg.recoveryPoint == seg.end && l.alloc <= seg.end {
		return nil // nothing has changed since the index was written
	}
	h := l.files.get(seg)
	if h == nil {
		return ErrClosed
	}
	defer l.files.release(h)
	if err := h.file.Truncate(seg.end); err != nil {
		return fmt.Errorf("close log: %w", err)
	}
	if err := h.file.Sync(); err != nil {
		return l.poison(fmt.Errorf("fsync of %s: %w", seg.path, err))
	}
	if err := l.writeIndex(seg, seg.record(false), seg.points, seg.aborted); err != nil {
		l.logger.Warn("cannot write an index; the next start will scan", "file", seg.idxPath, "error", err)
	}
	return nil
}

// Destroy closes the log and removes its directory with everything in it.
func (l *Log) Destroy() error {
	gone := fmt.Errorf("%s: %w: it is being destroyed", l.dir, ErrClosed)
	l.failure.CompareAndSwap(nil, &gone) // no failure to report, but nothing to record either
	err := l.Close()
	return errors.Join(err, l.fs.RemoveAll(l.dir))
}
