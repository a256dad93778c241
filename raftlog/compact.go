package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

const (
	// rewriteChunk is how many bytes of frames are written at once.
	rewriteChunk = 512 << 10
	// rewriteSync is after how many bytes they are synced at the latest. One sync of a whole segment would hold up those
	// of appends. A sync begins after rewriteSyncSoon bytes if the one before is over.
	rewriteSync, rewriteSyncSoon = 8 << 20, 1 << 20
)

// Rewrite replaces the batches of a sealed segment by what edit makes of them, and returns by how many bytes the
// segment has become smaller. The segment is the one that begins at entry first. If edit returns each batch as it was,
// nothing is written.
//
// Every entry keeps its frame, index, term and time. edit must keep the offsets of the batch, and may remove records
// (record.Filter). It is asked for accepted batches only, never for control batches, and perhaps twice for the same
// one. Only segments that a checkpoint covers can be rewritten: raft never takes back their entries.
//
// Readers that have the old file open go on with it. pace is called with the number of bytes read or written since the
// last call, and may wait. After an error of edit or pace, or ErrNoSpace, the segment is as it was. The error wraps
// ErrInvalid if there is no such segment, perhaps because retention has removed it, and record.ErrCorrupt if a batch
// does not have its own CRC.
func (l *Log) Rewrite(
	ctx context.Context, first Index, edit func(batch []byte) ([]byte, error),
	pace func(ctx context.Context, bytes int) error,
) (saved int64, err error) {
	l.rewriting.Lock()
	defer l.rewriting.Unlock()
	seg, err := l.rewritable(first)
	if err != nil {
		return 0, err
	}
	r := &rewriter{log: l, old: seg, edit: edit, pace: func(n int) error { return pace(ctx, n) }}
	if changed, err := r.run(); err != nil || !changed {
		return 0, l.readFailed(err)
	}
	if err := l.replaceAndReclaim(seg, r.seg, r.out); err != nil {
		return 0, fmt.Errorf("rewrite %s: %w", seg.path, err)
	}
	return seg.end - r.seg.end, nil
}

// rewritable finds the segment.
func (l *Log) rewritable(first Index) (*segment, error) {
	if err := l.usable(); err != nil {
		return nil, err
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	i := slices.IndexFunc(l.segs, func(s *segment) bool { return s.header.first == first })
	if i < 0 || !l.segs[i].sealed {
		return nil, fmt.Errorf("%s: %w: no sealed segment begins at entry %d", l.dir, ErrInvalid, first)
	}
	if n := len(l.checkpoints); n == 0 || l.checkpoints[n-1].index < l.segs[i].last {
		return nil, fmt.Errorf("%s: %w: no checkpoint covers the segment from entry %d on", l.dir, ErrInvalid, first)
	}
	return l.segs[i], nil
}

// rewriter copies a segment to a temporary file.
type rewriter struct {
	log  *Log
	old  *segment
	file io.ReaderAt
	edit func([]byte) ([]byte, error)
	pace func(int) error

	from    Index // of the first batch that changes
	seg     *segment
	out     vfs.File
	logs    []*raft.Log // to be written behind seg's end
	buf     []byte      // their data, as far as it is not edit's
	synced  int64       // up to where syncs have begun
	syncing chan error  // gets the outcome of the sync in the background; nil: there is none
}

// run writes the new file, if edit changes any batch.
func (r *rewriter) run() (changed bool, err error) {
	h, err := r.log.acquire(r.old)
	if err != nil {
		return false, err
	}
	defer r.log.files.release(h)
	r.file = h.file
	if changed, err := r.findChange(); err != nil || !changed {
		return false, err
	}
	if err := r.write(); err != nil {
		return false, fmt.Errorf("rewrite %s: %w", r.old.path, err)
	}
	return true, nil
}

// findChange looks for the first batch that edit changes.
func (r *rewriter) findChange() (bool, error) {
	err := r.scan(func(f frame) error {
		e := f.header.entry(f.raw)
		if out, err := r.editEntry(f, &e); err != nil || out == nil {
			return err
		}
		r.from = f.header.index
		return errFull
	})
	return r.from > 0, ioOK(err)
}

// scan calls visit for each frame of the old segment.
func (r *rewriter) scan(visit func(frame) error) error {
	sc := r.old.scanAll(r.file, r.old.end)
	defer sc.close()
	for paced := sc.pos; sc.pos < r.old.end; {
		f, err := sc.read()
		if err != nil {
			return r.old.readError(sc.pos, err)
		}
		if err := visit(f); err != nil {
			return err
		}
		if sc.pos-paced < scrubStep && sc.pos < r.old.end {
			continue
		}
		if r.log.closing.Load() {
			return ErrClosed
		}
		if err := r.pace(int(sc.pos - paced)); err != nil {
			return err
		}
		paced = sc.pos
	}
	return nil
}

// editEntry returns the entry as it is to be from now on, or nil if it stays as it is. A batch whose bytes do not have
// its own CRC was damaged before it was stored. It has to stay, as its bytes are what tells this replica from the
// others, and so nobody may believe that the segment has lost what was to go.
func (r *rewriter) editEntry(f frame, e *raft.Log) (*raft.Log, error) {
	if !f.accepted() || f.batch.Attributes.IsControl() {
		return nil, nil
	}
	if !record.Intact(e.Data) {
		return nil, fmt.Errorf("entry %d: %w: it was damaged before it was stored", f.header.index, record.ErrCorrupt)
	}
	data, err := r.edit(e.Data)
	if err != nil || len(data) == len(e.Data) && &data[0] == &e.Data[0] {
		return nil, err
	}
	h, err := record.ParseHeader(data)
	was := f.batch
	if err != nil || h.Size() != len(data) || h.BaseOffset != was.BaseOffset || h.LastOffsetDelta != was.LastOffsetDelta ||
		h.LeaderEpoch != was.LeaderEpoch {
		return nil, fmt.Errorf("%w: entry %d got other offsets", ErrInvalid, f.header.index)
	}
	out := *e
	out.Data = data
	out.Extensions, err = appendOriginal(e.Extensions, f.batch)
	return &out, err
}

// write makes the new file, durably, under its temporary name. After an error nothing is left of it.
func (r *rewriter) write() (err error) {
	header := r.old.header
	header.salt = rand.Uint64()
	r.seg = newSegment(r.log.dir, header)
	r.seg.gen, r.seg.sealed = r.old.gen, true
	tmp := r.seg.path + tmpExt
	if r.out, err = r.log.fs.Create(tmp); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = r.awaitSync()
			_ = r.out.Close()
			_ = r.log.fs.Remove(tmp) // Open removes it otherwise
		}
	}()
	if _, err = r.out.WriteAt(header.encode(), 0); err != nil {
		return err
	}
	if err = r.scan(r.copy); err != nil {
		return err
	}
	if err = r.flush(); err != nil {
		return err
	}
	if r.seg.last != r.old.last || r.seg.next != r.old.next {
		return fmt.Errorf("%w: it would end with entry %d and offset %d instead of %d and %d",
			ErrInvalid, r.seg.last, r.seg.next, r.old.last, r.old.next)
	}
	if err = r.awaitSync(); err != nil {
		return err
	}
	r.seg.synced = r.seg.end
	return r.out.Sync()
}

// copy queues a frame's entry, edited or as it is.
func (r *rewriter) copy(f frame) error {
	e := f.header.entry(f.raw)
	if f.header.index >= r.from {
		edited, err := r.editEntry(f, &e)
		if err != nil {
			return err
		}
		if edited != nil {
			e = *edited
		}
	}
	if len(r.buf)+len(e.Data)+len(e.Extensions) > cap(r.buf) {
		if err := r.flush(); err != nil {
			return err
		}
		r.buf = slices.Grow(r.buf, max(rewriteChunk, len(e.Data)+len(e.Extensions)))
	}
	e.Data, e.Extensions = r.own(e.Data), r.own(e.Extensions) // those of the frame are valid until the next one is read
	r.logs = append(r.logs, &e)
	return nil
}

// own copies into buf, which has room.
func (r *rewriter) own(b []byte) []byte {
	at := len(r.buf)
	r.buf = append(r.buf, b...)
	return r.buf[at:len(r.buf):len(r.buf)]
}

// flush writes what is queued.
func (r *rewriter) flush() error {
	if len(r.logs) == 0 {
		return nil
	}
	run := newRun(r.seg, r.seg.synced, r.logs)
	defer run.close()
	at := r.seg.end
	if _, err := r.out.WriteVecAt(run.vec, at); err != nil {
		return err
	}
	for _, f := range run.frames {
		r.seg.note(f)
	}
	r.logs, r.buf = r.logs[:0], r.buf[:0]
	r.log.rewritten.Store(r.seg.end)
	if err := r.syncBehind(); err != nil {
		return err
	}
	return r.pace(int(r.seg.end - at))
}

// syncBehind syncs in the background what is written. On a busy disk, waiting for each sync would take most of a pass.
func (r *rewriter) syncBehind() error {
	unsynced, busy := r.seg.end-r.synced, r.syncing != nil && len(r.syncing) == 0
	if unsynced < rewriteSyncSoon || busy && unsynced < rewriteSync {
		return nil
	}
	if err := r.awaitSync(); err != nil {
		return err
	}
	outcome := make(chan error, 1)
	r.synced, r.syncing = r.seg.end, outcome
	go func() { outcome <- r.out.Datasync() }()
	return nil
}

// awaitSync returns the outcome of the sync in the background. A later sync would not repeat its error.
func (r *rewriter) awaitSync() (err error) {
	if r.syncing != nil {
		err, r.syncing = <-r.syncing, nil
	}
	return err
}

// replaceAndReclaim is replaceSegment, after which the old file is freed in the background. That may last until the
// next segment is written. The caller holds rewriting.
func (l *Log) replaceAndReclaim(old, seg *segment, file vfs.File) error {
	l.rewritten.Store(math.MaxInt64)
	l.reclaiming.Wait()
	l.rewritten.Store(0)
	oldFile, err := l.fs.OpenFile(old.path)
	if err != nil {
		return l.replaceSegment(old, seg, file) // which frees it at once, or says that retention has
	}
	if err := l.replaceSegment(old, seg, file); err != nil {
		return errors.Join(err, oldFile.Close())
	}
	l.reclaiming.Go(func() { l.reclaim(oldFile) })
	return nil
}

// replaceSegment puts a rewritten segment in the place of the old one. The new file has its temporary name until then.
//
// Memory goes first. From then on readers get the open file of the new segment. A reader may have found the old segment
// before that, and open its file only after the renaming. It then finds a file that is not valid for the old segment,
// notices that the log has changed, and starts anew.
//
// On disk the old index goes first, durably, since recovery would believe it. Then the new file takes the old one's
// name. Its index comes last. So a crash leaves the old segment or the new one, perhaps without an index.
func (l *Log) replaceSegment(old, seg *segment, file vfs.File) error {
	l.adm.Lock()
	defer l.adm.Unlock()
	h, err := l.files.put(seg, file, nil, nil, true)
	if err != nil {
		return err
	}
	defer l.files.release(h)
	if err := l.swapSegment(old, seg); err != nil {
		l.files.drop(seg)
		return errors.Join(err, removeIfThere(l.fs, seg.path+tmpExt))
	}
	err = removeIfThere(l.fs, old.idxPath)
	if err == nil {
		if err := syncDir(l.fs, l.dir); err != nil {
			return l.poison(err)
		}
		err = l.fs.Rename(seg.path+tmpExt, seg.path)
	}
	if err != nil { // the old file is still there
		return errors.Join(err, l.swapSegment(seg, old), removeIfThere(l.fs, seg.path+tmpExt))
	}
	if err := syncDir(l.fs, l.dir); err != nil {
		return l.poison(err)
	}
	l.seal(seg)
	return nil
}

// swapSegment replaces a segment in memory. The caller holds adm, so that no segment goes meanwhile.
func (l *Log) swapSegment(old, seg *segment) error {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	l.background.Wait() // the old one's index may be being written for the first time
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.segs, old)
	if i < 0 {
		return fmt.Errorf("%w: the segment has been removed", ErrInvalid)
	}
	l.segs = slices.Clone(l.segs)
	l.segs[i] = seg
	l.files.drop(old)
	l.tail.dropUpTo(old.last) // its entries are as they were
	l.version++
	return nil
}
