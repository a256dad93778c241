package journal

import (
	"cmp"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// An append that the journal has a record of need not reach its file at once. It waits in the file's buffer, and many
// appends share one write. Five invariants keep that safe:
//
//  1. A buffered byte has a record that a replay would use once its commit is durable. The buffer is listed before
//     the record enters the commit, and stays locked until it has the byte. settle writes all listed buffers before it
//     syncs the files.
//  2. A buffer lies in preallocated space. So a full disk refuses the append, not the late write, and the size of the
//     file does not depend on the buffer.
//  3. Reads see the buffer.
//  4. The buffer is written before any other write to its file, and before a sync of the file itself.
//  5. A buffer that cannot be written is kept. Until it is written, no file buffers more, so appends meet the disk's
//     error themselves, and the journal keeps its records. The journal fails if it runs out of room meanwhile.
const (
	chunkBytes = 16 << 10
	// bufferMax is the most that one file buffers.
	bufferMax = 128 << 10
	// bufferDelay is how long the files may lag behind the journal, for tools that read them without it.
	bufferDelay = time.Second
)

type chunk [chunkBytes]byte

var chunks = sync.Pool{New: func() any { return new(chunk) }}

// buffers are those of all files. Locks are taken in the order buffers.writing, buffer.writing, FS.mu, buffer.mu,
// and then buffers.mu or ring.mu. Only the first two are held during I/O.
type buffers struct {
	limit   int64
	writers int
	onError func(path string, err error) // may be nil
	used    atomic.Int64                 // bytes of chunks; it rises only under FS.mu
	failing atomic.Int32                 // buffers whose last write failed

	writing sync.Mutex // held by writeAll
	spare   []*buffer  // with writing

	mu      sync.Mutex
	dirty   []*buffer
	timer   *time.Timer // nil: none is running
	stopped bool
}

// buffer holds consecutive bytes that are not in their file yet.
type buffer struct {
	all  *buffers
	gone atomic.Bool // the file has no name, so a replay does not need it

	writing sync.Mutex // held by who removes bytes
	vec     [][]byte   // with writing
	failed  bool       // with writing

	mu       sync.Mutex
	owner    *file // the handle to write with; nil if the buffer is empty
	closes   bool  // the owner was closed by its user, and stays open for this buffer
	listed   bool  // in buffers.dirty, or about to be written by writeAll
	chunks   []*chunk
	base     int64 // position in the file of the first chunk
	from, to int64 // the buffered range
}

// BufferedBytes is the memory of the writes that wait for their files. Options.BufferBytes bounds it.
func (j *FS) BufferedBytes() int64 { return j.ring.buffers.used.Load() }

// WriteBehind implements vfs.JournaledFile.
func (f *file) WriteBehind(bufs [][]byte, off int64) (int64, error) {
	size := sizeOf(bufs)
	if from, to := f.n.buffer.bounds(); from < to && to-from+int64(size) > bufferMax {
		if err := f.n.buffer.write(); err != nil {
			return 0, err
		}
		f.hintWriteBack()
	}
	if f.tryBuffer(bufs, size, off) {
		return int64(size), nil
	}
	f.hintWriteBack() // of earlier appends, since a prepared sync gives no hint
	return f.write(bufs, off, true)
}

// tryBuffer gives a write to the file's buffer and to the journal, or to neither. It copies the bytes after it has
// released FS.mu, which all files share.
func (f *file) tryBuffer(bufs [][]byte, size int, off int64) bool {
	j, b := f.j, &f.n.buffer
	j.mu.Lock()
	j.load.add(size)
	b.mu.Lock()
	defer b.mu.Unlock()
	place, ok := f.reserveLocked(size, off)
	j.mu.Unlock()
	if ok {
		place.fill(bufs)
		b.appendLocked(bufs)
	}
	return ok
}

// reserveLocked makes room for a write in the file's buffer and in the journal. The caller holds FS.mu and buffer.mu.
func (f *file) reserveLocked(size int, off int64) (place reservation, ok bool) {
	j, n := f.j, f.n
	end := off + int64(size)
	if !n.shares() || size == 0 || end > n.reserved || n.undone(off, end) || !j.admitsLocked(n, size, true) {
		return place, false
	}
	ok = n.buffer.growLocked(f, size, off)
	if ok {
		place = j.recordLocked(n, size, off)
	}
	return place, ok
}

// Preallocate implements vfs.File. A file system that cannot preallocate reports no error, so only the size tells.
func (f *file) Preallocate(off, n int64) error {
	if err := f.File.Preallocate(off, n); err != nil {
		return err
	}
	if size, err := f.File.Size(); err == nil && size >= off+n {
		f.j.mu.Lock()
		defer f.j.mu.Unlock()
		f.n.reserved = max(f.n.reserved, off+n)
	}
	return nil
}

// ReadAt implements vfs.File.
func (f *file) ReadAt(p []byte, off int64) (int, error) { return f.n.buffer.readAt(f.File, p, off) }

// Close implements vfs.File. A buffer that cannot be written is no error, because the journal has its content.
func (f *file) Close() error {
	if f.n.buffer.keepsOpen(f) {
		return nil
	}
	return f.File.Close()
}

// reader is a file open for reading only.
type reader struct {
	vfs.File
	buffer *buffer
}

// ReadAt implements vfs.File.
func (r reader) ReadAt(p []byte, off int64) (int, error) { return r.buffer.readAt(r.File, p, off) }

func (b *buffer) bounds() (from, to int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.from, b.to
}

// growLocked makes room for bytes, if they follow those in the buffer and there is memory for them. The caller holds
// FS.mu, and keeps b.mu until it has appended them.
func (b *buffer) growLocked(f *file, size int, off int64) bool {
	if b.all.failing.Load() > 0 {
		b.all.retrySoon()
		return false
	}
	if b.owner == nil {
		b.base, b.from, b.to = off, off, off
	} else if b.owner != f || b.to != off {
		return false
	}
	more := (int(off-b.base)+size+chunkBytes-1)/chunkBytes - len(b.chunks)
	if b.all.used.Load()+int64(more)*chunkBytes > b.all.limit {
		return false
	}
	b.all.used.Add(int64(more) * chunkBytes)
	for range more {
		b.chunks = append(b.chunks, chunks.Get().(*chunk))
	}
	b.owner = f
	b.listLocked()
	return true
}

// appendLocked copies bytes into the room that growLocked has made.
func (b *buffer) appendLocked(bufs [][]byte) {
	for _, p := range bufs {
		for len(p) > 0 {
			n := copy(b.at(b.to, b.to+int64(len(p))), p)
			p, b.to = p[n:], b.to+int64(n)
		}
	}
}

// at returns the memory for a range of the file, up to the end of the chunk in which the range begins.
func (b *buffer) at(from, to int64) []byte {
	p := b.chunks[(from-b.base)/chunkBytes][(from-b.base)%chunkBytes:]
	return p[:min(int64(len(p)), to-from)]
}

// readAt takes what the buffer has before it reads the rest, since bytes move only from the buffer to the file.
func (b *buffer) readAt(file vfs.File, p []byte, off int64) (int, error) {
	from, to := b.copyTo(p, off)
	if from == to {
		return file.ReadAt(p, off)
	}
	if from > 0 {
		if n, err := file.ReadAt(p[:from], off); n < from {
			return n, err
		}
	}
	if to == len(p) {
		return to, nil
	}
	n, err := file.ReadAt(p[to:], off+int64(to))
	return to + n, err
}

// copyTo fills the part of a read that is buffered, and returns its bounds in p.
func (b *buffer) copyTo(p []byte, off int64) (from, to int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	first, end := max(off, b.from), min(off+int64(len(p)), b.to)
	if first >= end {
		return 0, 0
	}
	for pos := first; pos < end; {
		pos += int64(copy(p[pos-off:], b.at(pos, end)))
	}
	return int(first - off), int(end - off)
}

// write moves what is buffered now to the file. Appends and reads go on meanwhile.
func (b *buffer) write() error {
	b.writing.Lock()
	defer b.writing.Unlock()
	return b.writeHeld()
}

// writeHeld is write for a caller that holds b.writing.
func (b *buffer) writeHeld() error {
	owner, from, to := b.gather()
	if owner == nil {
		return nil
	}
	_, err := owner.File.WriteVecAt(b.vec, from)
	clear(b.vec)
	if err != nil && !b.gone.Load() {
		if !b.failed && b.all.onError != nil {
			b.all.onError(owner.currentPath(), err)
		}
		b.setFailed(true)
		return err
	}
	b.setFailed(false)
	b.keep(to, math.MaxInt64)
	return nil
}

// currentPath is the path of the file after any renames.
func (f *file) currentPath() string {
	f.j.mu.Lock()
	defer f.j.mu.Unlock()
	return filepath.Join(f.n.dir.path, f.n.name)
}

// gather puts the buffered bytes into b.vec.
func (b *buffer) gather() (owner *file, from, to int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.vec = b.vec[:0]
	for pos := b.from; pos < b.to; {
		p := b.at(pos, b.to)
		b.vec = append(b.vec, p)
		pos += int64(len(p))
	}
	return b.owner, b.from, b.to
}

func (b *buffer) setFailed(failed bool) {
	if failed && !b.failed {
		b.all.failing.Add(1)
	} else if !failed && b.failed {
		b.all.failing.Add(-1)
	}
	b.failed = failed
}

// orphan notes that the file has lost its name. A buffer that cannot be written keeps the file open, and with it the
// space that its removal was to free. The next attempt to write that buffer drops it.
func (b *buffer) orphan() {
	b.gone.Store(true)
	if b.all.failing.Load() > 0 {
		b.all.retrySoon()
	}
}

// cut drops what is buffered from a position on.
func (b *buffer) cut(size int64) {
	b.writing.Lock()
	defer b.writing.Unlock()
	b.keep(0, size)
}

// keep drops what is outside a range. The caller holds b.writing.
func (b *buffer) keep(from, to int64) {
	empty, closed := b.shrink(from, to)
	if empty {
		b.setFailed(false)
	}
	if closed != nil {
		_ = closed.File.Close() // its user has gone
	}
}

// shrink is the part of keep that needs mu. closed is a handle that was open only for the buffer.
func (b *buffer) shrink(from, to int64) (empty bool, closed *file) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.from, b.to = max(b.from, from), min(b.to, to)
	if b.from < b.to {
		b.free(int(b.to-b.base+chunkBytes-1)/chunkBytes, len(b.chunks))
		passed := (b.from - b.base) / chunkBytes
		b.free(0, int(passed))
		b.base += passed * chunkBytes
		return false, nil
	}
	if b.closes {
		closed = b.owner
	}
	b.free(0, len(b.chunks))
	b.owner, b.closes, b.from, b.to = nil, false, 0, 0
	return true, closed
}

// free gives back b.chunks[i:k].
func (b *buffer) free(i, k int) {
	for _, c := range b.chunks[i:k] {
		chunks.Put(c)
	}
	b.chunks = slices.Delete(b.chunks, i, k)
	b.all.used.Add(int64(i-k) * chunkBytes)
}

// keepsOpen writes the buffer because a handle is being closed, and says whether the buffer still needs that handle.
func (b *buffer) keepsOpen(f *file) bool {
	b.writing.Lock()
	defer b.writing.Unlock()
	_ = b.writeHeld()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.owner != f {
		return false
	}
	b.closes = true
	return true
}

// listLocked has the next writeAll write the buffer.
func (b *buffer) listLocked() {
	if b.listed {
		return
	}
	b.listed = true
	s := b.all
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirty = append(s.dirty, b)
	s.startTimerLocked()
}

// unlist takes a buffer off the list if it is empty, and says whether it was.
func (b *buffer) unlist() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.listed = b.owner != nil
	return !b.listed
}

// retrySoon has the buffers tried again that could not be written.
func (s *buffers) retrySoon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.startTimerLocked()
}

func (s *buffers) startTimerLocked() {
	if s.timer == nil && !s.stopped {
		s.timer = time.AfterFunc(bufferDelay, s.onTimer)
	}
}

func (s *buffers) onTimer() {
	s.mu.Lock()
	s.timer = nil
	s.mu.Unlock()
	_ = s.writeAll() // onError has been told
}

// writeAll writes all that was buffered before the call, and returns one of the errors.
func (s *buffers) writeAll() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	dirty := s.takeDirty()
	err := writeEach(dirty, s.writers)
	s.relist(slices.DeleteFunc(dirty, (*buffer).unlist), err == nil)
	return err
}

// writeEach divides the buffers among some goroutines, of which the caller is one.
func writeEach(dirty []*buffer, writers int) error {
	errs := make([]error, writers)
	write := func(writer int) {
		for i := writer; i < len(dirty); i += writers {
			errs[writer] = cmp.Or(errs[writer], dirty[i].write())
		}
	}
	var others sync.WaitGroup
	for writer := 1; writer < min(writers, len(dirty)); writer++ {
		others.Go(func() { write(writer) })
	}
	write(0)
	others.Wait()
	return cmp.Or(errs...)
}

// takeDirty empties the list. The caller holds s.writing.
func (s *buffers) takeDirty() []*buffer {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirty, s.spare = s.spare[:0], s.dirty
	return s.spare
}

// relist puts buffers back on the list. After an error no timer starts before somebody appends again.
func (s *buffers) relist(left []*buffer, soon bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirty = append(s.dirty, left...)
	if soon && len(left) > 0 {
		s.startTimerLocked()
	}
}

// stop waits for the timer's writes, and drops what is left. Only a replay can bring that back.
func (s *buffers) stop() {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.mu.Lock()
	s.stopped = true
	if s.timer != nil {
		s.timer.Stop()
	}
	s.mu.Unlock()
	for _, b := range s.takeDirty() {
		b.cut(0)
	}
}
