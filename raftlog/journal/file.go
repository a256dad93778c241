package journal

import (
	"errors"
	"fmt"
	"io"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// file is a file open for writing.
type file struct {
	vfs.File
	j *FS
	n *node
}

func errPath(path string) error { return fmt.Errorf("journal %s", path) }

// WriteAt implements vfs.File.
func (f *file) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.WriteVecAt([][]byte{p}, off)
	return int(n), err
}

// WriteVecAt implements vfs.File.
func (f *file) WriteVecAt(bufs [][]byte, off int64) (int64, error) { return f.write(bufs, off, false) }

func sizeOf(bufs [][]byte) (size int) {
	for _, b := range bufs {
		size += len(b)
	}
	return size
}

// write writes to the file itself. eager says that a sync will follow, so the record may go to the journal at once.
func (f *file) write(bufs [][]byte, off int64, eager bool) (int64, error) {
	if err := f.n.buffer.write(); err != nil {
		return 0, err
	}
	size := sizeOf(bufs)
	f.j.mu.Lock()
	undone := f.n.undone(off, off+int64(size))
	f.j.mu.Unlock()
	if undone {
		f.n.syncing.Lock()
		err := f.release(f.datasync)
		f.n.syncing.Unlock()
		if err != nil {
			return 0, err
		}
	}
	written, err := f.File.WriteVecAt(bufs, off)
	f.j.mu.Lock()
	place := f.j.noteLocked(f.n, bufs, int(written), off, eager && err == nil) // a full disk may have taken a part
	f.j.mu.Unlock()
	if place.commit != nil {
		place.fill(bufs)
	}
	return written, err
}

// shares says that the next sync of the file is a commit of the journal.
func (n *node) shares() bool { return !n.gone && !n.fresh && !n.direct }

// undone says that a replay would undo a write to a range of the file, if that is not in the journal.
func (n *node) undone(from, to int64) bool {
	return !n.fresh && !n.gone && (counts(n.cut) || counts(n.last) && from < n.to && to > n.from)
}

// noteLocked takes a write of size bytes into account. The caller fills the reservation, unless that is zero.
func (j *FS) noteLocked(n *node, bufs [][]byte, size int, off int64, eager bool) reservation {
	n.writes++
	if n.gone || n.large || n.direct && !n.returning || size == 0 {
		return reservation{}
	}
	if n.fresh {
		if off+int64(size) > int64(j.ring.copyMax()) {
			n.large, n.content = true, nil
			return reservation{}
		}
		if grow := int(off) + size - len(n.content); grow > 0 {
			n.content = append(n.content, make([]byte, grow)...)
		}
		copyVec(n.content[off:int(off)+size], bufs)
		return reservation{}
	}
	switch {
	case !j.admitsLocked(n, size, eager):
		j.setDirectLocked(n)
	case eager && !n.direct:
		return j.recordLocked(n, size, off)
	default:
		data := make([]byte, size)
		copyVec(data, bufs)
		n.pending = append(n.pending, record{kind: kindWrite, pos: off, data: data})
		n.pendingBytes += n.cost(size)
		j.copied += n.cost(size)
	}
	return reservation{}
}

// cost is at least the size of the record of a write.
func (n *node) cost(size int) int { return size + recordHead + len(n.dir.path) + 1 + len(n.name) }

// recordLocked gives the journal a write, behind those that are pending. The caller fills the reservation.
func (j *FS) recordLocked(n *node, size int, off int64) reservation {
	if len(n.pending) > 0 {
		j.commitLocked(n, nil, false)
	}
	if !counts(n.last) {
		n.from, n.to, n.writtenBack = off, 0, 0
	}
	n.from, n.to = min(n.from, off), max(n.to, off+int64(size))
	place := j.ring.reserveWrite(j.relLocked(n), off, size)
	n.added(place.commit, n.cost(size))
	return place
}

// added notes that a commit has so many more bytes of the file's records.
func (n *node) added(c *commit, cost int) {
	n.last = c
	n.queued += cost
}

// copyVec copies as much as there is room for.
func copyVec(to []byte, bufs [][]byte) {
	for _, b := range bufs {
		to = to[copy(to, b):]
	}
}

func (j *FS) setDirectLocked(n *node) {
	n.direct, n.returning = true, false
	j.dropLocked(n)
}

// dropLocked forgets the copies of what was written to a file.
func (j *FS) dropLocked(n *node) {
	j.copied -= n.pendingBytes
	n.pending, n.pendingBytes = nil, 0
}

// Datasync implements vfs.File.
func (f *file) Datasync() error { return f.sync(f.datasync) }

func (f *file) datasync() error { return f.itself(f.File.Datasync) }

// Sync implements vfs.File.
func (f *file) Sync() error {
	return f.sync(func() error { return f.itself(f.File.Sync) })
}

// itself syncs the file itself. A sync that failed may have left in memory alone what the journal has, and memory takes
// it for clean. So that is written again before the next sync, which may make the journal's copy void.
func (f *file) itself(sync func() error) error {
	j, n := f.j, f.n
	if err := n.buffer.write(); err != nil {
		return err
	}
	j.mu.Lock()
	again, from, to := n.failed && counts(n.last), n.from, n.to
	j.mu.Unlock()
	var err error
	if again {
		err = f.writeAgain(from, to)
	}
	if err == nil {
		err = j.ring.syncDirectly(sync)
	}
	j.mu.Lock()
	n.failed = err != nil
	j.mu.Unlock()
	return err
}

func (f *file) writeAgain(from, to int64) error {
	size, err := f.File.Size()
	b := make([]byte, syncCost)
	for to = min(to, size); from < to && err == nil; from += int64(len(b)) {
		b = b[:min(int64(len(b)), to-from)]
		var n int
		if n, err = f.File.ReadAt(b, from); err == nil || errors.Is(err, io.EOF) {
			_, err = f.File.WriteAt(b[:n], from)
		}
	}
	return err
}

// sync makes a file durable: in the journal, if that has what was written, and else by a sync of the file itself.
func (f *file) sync(directly func() error) error {
	j, n := f.j, f.n
	n.syncing.Lock()
	defer n.syncing.Unlock()
	j.mu.Lock()
	switch {
	case n.gone, n.fresh && !n.large: // nobody needs it, or it becomes durable with its name
		j.mu.Unlock()
		return nil
	case n.fresh:
		j.mu.Unlock()
		return directly()
	case n.direct && (counts(n.whole) || counts(n.cut)):
		j.mu.Unlock()
		return f.release(directly)
	case n.direct:
		n.returning = true
		j.mu.Unlock()
		err := directly()
		j.mu.Lock()
		defer j.mu.Unlock()
		if err == nil && n.returning {
			n.direct, n.returning = false, false
		} else {
			j.setDirectLocked(n)
		}
		return err
	case len(n.pending) > 0:
		j.commitLocked(n, nil, false)
	}
	c := n.last // also one that another goroutine waits for
	j.mu.Unlock()
	if c == nil {
		return nil
	}
	err := j.ring.wait(c)
	f.hintWriteBack() // only now, or the commit would be behind it
	return err
}

// PrepareSync implements vfs.JournaledFile. It does without n.syncing, which is held during I/O.
func (f *file) PrepareSync() vfs.Commit {
	j, n := f.j, f.n
	j.mu.Lock()
	defer j.mu.Unlock()
	if !n.shares() {
		return nil
	}
	if len(n.pending) > 0 {
		j.commitLocked(n, nil, false)
	}
	if n.last == nil {
		return nil
	}
	return n.last
}

// hintWriteBack has the range of writeBack go to the disk. A journal grows to save operations, so the pieces grow too.
func (f *file) hintWriteBack() {
	f.j.mu.Lock()
	from, to := f.n.writeBack(writeBackBytes * min(f.j.ring.grown(), 8))
	f.j.mu.Unlock()
	if from < to {
		f.File.WriteBack(from, to-from)
	}
}

// writeBack returns the range of the file that is to go to the disk now, if there is enough of it.
//
// What is durable in the journal may stay in memory until the file is synced. But that would be megabytes at once for a
// busy log, and all commits would wait behind them. PostgreSQL's checkpoint_flush_after has the same reason.
func (n *node) writeBack(piece int64) (from, to int64) {
	written := n.to
	if first, end := n.buffer.bounds(); first < end {
		written = first
	}
	from, to = max(n.writtenBack, n.from), written/piece*piece
	if from < to {
		n.writtenBack = to
	}
	return from, to
}

// commitLocked gives the journal what was written to a file since the last sync, and one more record if there is one.
func (j *FS) commitLocked(n *node, more *record, applies bool) {
	path := j.relLocked(n)
	if !counts(n.last) {
		n.from, n.to, n.writtenBack = n.pendingFrom(more), 0, 0
	}
	records := n.pending
	for i := range records {
		r := &records[i]
		r.path = path
		n.from, n.to = min(n.from, r.pos), max(n.to, r.pos+int64(len(r.data)))
	}
	if more != nil {
		more.path = path
		records = append(records, *more)
	}
	n.added(j.ring.add(records, applies), n.pendingBytes)
	j.dropLocked(n)
}

// pendingFrom is where the first record writes.
func (n *node) pendingFrom(more *record) int64 {
	if len(n.pending) > 0 {
		return n.pending[0].pos
	}
	return more.pos
}

// release syncs a file and then makes all records of it void: it stands for itself from then on. The caller holds
// n.syncing.
func (f *file) release(sync func() error) error {
	j, n := f.j, f.n
	j.mu.Lock()
	writes := n.writes
	j.mu.Unlock()
	if err := sync(); err != nil {
		return err
	}
	j.mu.Lock()
	whole, dir := counts(n.whole), n.dir.path
	j.mu.Unlock()
	if whole {
		if err := j.syncUp(dir); err != nil {
			return err
		}
	}
	j.mu.Lock()
	c := j.ring.add([]record{{kind: kindForget, path: j.relLocked(n)}}, false)
	n.last, n.whole, n.cut, n.from, n.to = nil, nil, nil, 0, 0
	n.direct = n.writes != writes
	j.dropLocked(n)
	j.mu.Unlock()
	return j.ring.wait(c)
}

// Truncate implements vfs.File. A file gets shorter once the journal says so: a record of bytes behind the new end
// could otherwise leave a gap before them.
func (f *file) Truncate(size int64) error {
	j, n := f.j, f.n
	now, err := f.File.Size()
	if err != nil || size == now {
		return err
	}
	j.mu.Lock()
	n.reserved = min(n.reserved, size)
	if n.fresh || n.gone || size > now {
		j.mu.Unlock()
		if err := n.buffer.write(); err != nil {
			return err
		}
		err := f.File.Truncate(size)
		j.mu.Lock()
		defer j.mu.Unlock()
		j.resizedLocked(n)
		return err
	}
	if n.direct { // what is in the file alone has to be durable first
		j.mu.Unlock()
		n.syncing.Lock()
		err := f.release(f.datasync)
		n.syncing.Unlock()
		if err != nil {
			return err
		}
		j.mu.Lock()
	}
	j.commitLocked(n, &record{kind: kindSize, pos: size}, true)
	c := n.last
	n.cut = c
	j.mu.Unlock()
	defer c.applying.Done()
	if err := j.ring.wait(c); err != nil {
		return err
	}
	n.buffer.cut(size)
	_ = n.buffer.write() // a file is shortened when it is complete, but that must also work on a full disk
	return f.File.Truncate(size)
}

// resizedLocked takes into account that a file has another size, of which the journal has no record. A crash may bring
// the earlier one back, so the journal cannot have a new file as a whole either.
func (j *FS) resizedLocked(n *node) {
	n.writes++
	if n.fresh {
		n.large, n.content = true, nil
	} else if !n.gone {
		j.setDirectLocked(n)
	}
}
