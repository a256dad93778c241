package raftlog

import (
	"context"
	"errors"
	"fmt"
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
	// rewriteSync is after how many bytes they are synced. One sync of a whole segment would hold up those of appends.
	rewriteSync = 8 << 20
)

// Rewrite replaces the batches of a sealed segment by what edit makes of them, and returns by how many bytes the
// segment has become smaller. That number is negative if the segment has grown: an edited entry gains an extension, and
// edit may return a larger batch. The segment is the one that begins at entry first. If edit returns each batch as it
// was, nothing is written.
//
// Every entry keeps its frame, index, term and time. edit must keep the offsets of the batch, and may remove records
// (record.Filter). It is asked for accepted batches only, never for control batches, and perhaps twice for the same
// one. Only segments that a checkpoint covers can be rewritten: raft never takes back their entries.
//
// Readers that have the old file open go on with it. pace is called with the number of bytes read or written since the
// last call, and may wait. After an error of edit or pace, or ErrNoSpace, the segment is as it was. The error wraps
// ErrInvalid if there is no such segment, perhaps because retention has removed it, and record.ErrCorrupt if a batch
// does not have its own CRC. It wraps ErrTooLarge if an entry would exceed MaxEntryBytes, or the segment 4 GiB.
func (l *Log) Rewrite(
	ctx context.Context, first Index, edit func(batch []byte) ([]byte, error),
	pace func(ctx context.Context, bytes int) error,
) (saved int64, err error) {
	return l.rewrite(first, first, &rewriter{log: l, edit: edit, pace: func(n int) error { return pace(ctx, n) }})
}

// Condense is Rewrite for the segments that begin at the entries from first to last, of which it makes one. Batches
// without records go, and so do markers of transactions, unless one is the last batch. A gap stands for each run of
// them. The segments must have less than 2^32 entries together.
//
// Nobody can get the entries of a gap from this log any more, and no reader learns which transactions were aborted in
// it. So the caller has to know that all replicas have these entries, and that the aborted records have gone. The last
// segment, or a later sealed one, needs a checkpoint at its end: SealedFiles lists no others.
func (l *Log) Condense(
	ctx context.Context, first, last Index, edit func(batch []byte) ([]byte, error),
	pace func(ctx context.Context, bytes int) error,
) (saved int64, err error) {
	return l.rewrite(first, last,
		&rewriter{log: l, edit: edit, pace: func(n int) error { return pace(ctx, n) }, condenses: true})
}

// CondenseCommands is Condense for a log with a state machine. A command that follows a gap in the same term joins the
// gap, unless keep returns true for it. Markers stay, so aborted records need not have gone.
func (l *Log) CondenseCommands(
	ctx context.Context, first, last Index, edit func(batch []byte) ([]byte, error), keep func(command []byte) bool,
	pace func(ctx context.Context, bytes int) error,
) (saved int64, err error) {
	return l.rewrite(first, last,
		&rewriter{log: l, edit: edit, pace: func(n int) error { return pace(ctx, n) }, condenses: true, keepCommand: keep})
}

// CondensedEnd is the offset before which the log may have gaps, because it was compacted or condensed up to there. It
// is 0 if it has none. A topic's settings do not tell this, because they may have changed.
func (l *Log) CondensedEnd() record.Offset {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, s := range slices.Backward(l.segs) {
		if s.header.condensed() {
			return max(s.next, l.compaction.Clean)
		}
	}
	return l.compaction.Clean
}

func (l *Log) rewrite(first, last Index, r *rewriter) (saved int64, err error) {
	l.rewriting.Lock()
	defer l.rewriting.Unlock()
	if r.old, err = l.rewritable(first, last); err != nil {
		return 0, err
	}
	if changed, err := r.run(); err != nil || !changed {
		return 0, l.readFailed(err)
	}
	if err := l.replaceAndReclaim(r.old, r.seg, r.out); err != nil {
		return 0, fmt.Errorf("rewrite %s: %w", r.seg.path, err)
	}
	for _, old := range r.old {
		saved += old.end
	}
	return saved - r.seg.end, nil
}

// rewritable finds the segments that begin at the entries from first to last.
func (l *Log) rewritable(first, last Index) ([]*segment, error) {
	if err := l.usable(); err != nil {
		return nil, err
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	i := slices.IndexFunc(l.segs, func(s *segment) bool { return s.header.first == first })
	k := slices.IndexFunc(l.segs, func(s *segment) bool { return s.header.first == last })
	if i < 0 || k < i || !l.segs[k].sealed {
		return nil, fmt.Errorf("%s: %w: no sealed segments begin at the entries %d and %d", l.dir, ErrInvalid, first, last)
	}
	if n := len(l.checkpoints); n == 0 || l.checkpoints[n-1].index < l.segs[k].last {
		return nil, fmt.Errorf("%s: %w: no checkpoint covers the segment from entry %d on", l.dir, ErrInvalid, last)
	}
	if l.segs[k].last-first >= math.MaxUint32 {
		return nil, fmt.Errorf("%s: %w: entries %d to %d are too many for a segment", l.dir, ErrInvalid, first,
			l.segs[k].last)
	}
	return slices.Clone(l.segs[i : k+1]), nil
}

// rewriter copies segments to a temporary file.
type rewriter struct {
	log       *Log
	old       []*segment // one after the other
	edit      func([]byte) ([]byte, error)
	pace      func(int) error
	condenses bool
	// keepCommand is that of CondenseCommands. If it is nil, all commands stay.
	keepCommand func([]byte) bool

	from   Index // edit leaves the batches before it as they are
	seg    *segment
	out    vfs.File
	logs   []*raft.Log // to be written behind seg's end
	buf    []byte      // their data, as far as it is not edit's
	gap    gap         // to be written behind logs
	synced int64       // bytes of the new file
}

// run writes the new file, if it would differ from what is there.
func (r *rewriter) run() (changed bool, err error) {
	if len(r.old) == 1 && (r.old[0].header.condensed() || !r.condenses) {
		if changed, err := r.findChange(); err != nil || !changed {
			return false, err
		}
	}
	if err := r.write(); err != nil {
		return false, fmt.Errorf("rewrite %s: %w", r.old[0].path, err)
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

// scan calls visit for each frame of the old segments.
func (r *rewriter) scan(visit func(frame) error) error {
	for _, old := range r.old {
		if err := r.scanSegment(old, visit); err != nil {
			return err
		}
	}
	return nil
}

func (r *rewriter) scanSegment(old *segment, visit func(frame) error) error {
	h, err := r.log.acquireStored(old)
	if err != nil {
		return err
	}
	defer r.log.files.release(h)
	sc := old.scanAll(r.log.scheduled(WorkCompaction, h.file), old.end)
	defer sc.close()
	for paced := sc.pos; sc.pos < old.end; {
		f, err := sc.read()
		if err != nil {
			return old.readError(sc.pos, err)
		}
		if err := visit(f); err != nil {
			return err
		}
		if sc.pos-paced < scrubStep && sc.pos < old.end {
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

// acquireStored is acquire for a segment that retention may have removed since it was found, which is no damage.
func (l *Log) acquireStored(seg *segment) (*handle, error) {
	h, err := l.acquire(seg)
	if _, _, there := l.storedEnd(seg); err != nil && !there {
		return nil, errRemoved
	}
	return h, err
}

var errRemoved = fmt.Errorf("%w: the segment has been removed", ErrInvalid)

// editEntry returns the entry as it is to be from now on, or nil if it stays as it is. A batch whose bytes do not have
// its own CRC was damaged before it was stored. It has to stay, as its bytes are what tells this replica from the
// others, and so nobody may believe that the segment has lost what was to go.
func (r *rewriter) editEntry(f frame, e *raft.Log) (*raft.Log, error) {
	if !f.accepted() || f.batch.Attributes.IsControl() {
		return nil, nil
	}
	if !record.Intact(e.Data) {
		return nil, fmt.Errorf("entry %d: %w: it was corrupt before it was stored", f.header.index, record.ErrCorrupt)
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
	if size := len(out.Data) + len(out.Extensions); size > r.log.maxEntry { // no follower could store it
		return nil, fmt.Errorf("%w: entry %d would grow to %d bytes", ErrTooLarge, f.header.index, size)
	}
	return &out, err
}

// write makes the new file, durably, under its temporary name. After an error or a panic nothing is left of it.
func (r *rewriter) write() (err error) {
	header, last := r.old[0].header, r.old[len(r.old)-1]
	header.salt = rand.Uint64()
	if r.condenses {
		header.entries = uint32(last.last + 1 - header.first)
	}
	r.seg = newSegment(r.log.dir, header)
	r.seg.gen, r.seg.sealed = last.gen, true
	tmp := r.seg.path + tmpExt
	if r.out, err = r.log.fs.Create(tmp); err != nil {
		return err
	}
	written := false
	defer func() {
		if err != nil || !written {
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
	if err = r.endGap(); err != nil {
		return err
	}
	if err = r.flush(); err != nil {
		return err
	}
	if r.seg.last != last.last || r.seg.next != last.next {
		return fmt.Errorf("%w: it would end with entry %d and offset %d instead of %d and %d",
			ErrInvalid, r.seg.last, r.seg.next, last.last, last.next)
	}
	r.seg.synced, written = r.seg.end, true
	return r.out.Sync()
}

// copy queues a frame's entry, edited or as it is, or adds it to a gap.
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
	goes := r.condenses && r.goes(f, &e)
	if !goes || !r.gap.takes(f) {
		if err := r.endGap(); err != nil {
			return err
		}
	}
	if goes {
		r.gap = r.gap.with(f)
		return nil
	}
	return r.queue(e)
}

// goes reports whether an entry, as it is after the edit, becomes a part of a gap.
func (r *rewriter) goes(f frame, e *raft.Log) bool {
	switch {
	case !f.accepted(): // a gap needs an offset, so a command cannot begin one
		command := e.Type == raft.LogCommand && len(e.Data) > 0 && !IsBatch(e.Type, e.Data)
		return command && r.keepCommand != nil && r.gap.takes(f) && !r.keepCommand(e.Data)
	case record.CountOf(e.Data) == 0:
		return true
	}
	// A marker at the end stays: it may be the end of the log, which some clients cannot reach by an empty batch.
	return r.keepCommand == nil && f.batch.Attributes.IsControl() && f.after < r.old[len(r.old)-1].next
}

// endGap queues the gap, if there is one.
func (r *rewriter) endGap() error {
	g := r.gap
	if r.gap = (gap{}); g.empty() {
		return nil
	}
	return r.queue(g.entry())
}

// queue adds an entry to those that are written next.
func (r *rewriter) queue(e raft.Log) error {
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
	if r.seg.end > math.MaxUint32 { // the index has positions of 32 bits
		return fmt.Errorf("%w: the segment would pass 4 GiB", ErrTooLarge)
	}
	r.logs, r.buf = r.logs[:0], r.buf[:0]
	r.log.rewritten.Store(r.seg.end)
	// Each piece goes to the disk at once, so that appends never wait behind more, and the sync finds little to do.
	if r.out.WriteBack(at, r.seg.end-at); r.seg.end-r.synced >= rewriteSync {
		if err := r.out.Datasync(); err != nil {
			return err
		}
		r.synced = r.seg.end
	}
	r.log.scheduler.Wait(WorkCompaction, r.log.closing.Load, r.seg.end-at)
	return r.pace(int(r.seg.end - at))
}

// replaceAndReclaim is replaceSegments, after which the first old file is freed in the background. That may last until
// the next segment is written. The caller holds rewriting.
func (l *Log) replaceAndReclaim(old []*segment, seg *segment, file vfs.File) error {
	l.rewritten.Store(math.MaxInt64)
	l.reclaiming.Wait()
	l.rewritten.Store(0)
	oldFile, err := l.fs.OpenFile(seg.path)
	if err != nil {
		return l.replaceSegments(old, seg, file) // which frees it at once, or says that retention has
	}
	if err := l.replaceSegments(old, seg, file); err != nil {
		return errors.Join(err, oldFile.Close())
	}
	l.reclaiming.Go(func() { l.reclaim(oldFile) })
	return nil
}

// replaceSegments puts a rewritten segment in the place of the old ones. Its file has a temporary name until then.
//
// Memory goes first. From then on readers get the open file of the new segment. A reader may have found an old segment
// before that, and open its file only after the renaming. It then finds a file that is not valid for the old segment,
// or none, notices that the log has changed, and starts anew.
//
// On disk the index of the first old segment goes first, durably, since recovery would believe it. Then the new file
// takes that segment's name, durably. Its index follows, and then the other old segments go. So a crash leaves the old
// segments or the new one, perhaps without an index. Recovery removes the old ones that the new one's header covers.
func (l *Log) replaceSegments(old []*segment, seg *segment, file vfs.File) error {
	l.adm.Lock()
	defer l.adm.Unlock()
	h, err := l.files.put(seg, file, nil, nil, true)
	if err != nil {
		return err
	}
	defer l.files.release(h)
	if err := l.swapSegments(old, seg); err != nil {
		l.files.drop(seg)
		return errors.Join(err, removeIfThere(l.fs, seg.path+tmpExt))
	}
	err = removeIfThere(l.fs, seg.idxPath)
	if err == nil {
		if err := syncDir(l.fs, l.dir); err != nil {
			return l.poison(err)
		}
		err = l.fs.Rename(seg.path+tmpExt, seg.path)
	}
	if err != nil {
		return l.notReplaced(old[0], seg, err)
	}
	if err := syncDir(l.fs, l.dir); err != nil {
		return l.poison(err)
	}
	l.seal(seg)
	l.removeObsolete(old, seg)
	return nil
}

// notReplaced brings the old segment back into memory, as its file is still there. From a condensed segment there is no
// way back: a reader may have got batches without a marker, and would then be told of the transaction that it aborts.
// Nor is there one if the file may already be the new one, which would look like damage to the old segment.
func (l *Log) notReplaced(old, seg *segment, cause error) error {
	if seg.header.condensed() || errors.Is(cause, vfs.ErrUncertain) {
		return l.poison(cause)
	}
	return errors.Join(cause, l.swapSegments([]*segment{seg}, old), removeIfThere(l.fs, seg.path+tmpExt))
}

// removeObsolete removes the files of old segments that a rewritten one has no use for. The caller holds adm.
func (l *Log) removeObsolete(old []*segment, seg *segment) {
	first := old[0]
	l.mu.RLock()
	listGoes := first.abortedSum.count > 0 && seg.abortedSum.count == 0
	l.mu.RUnlock()
	if listGoes {
		_ = removeIfThere(l.fs, seg.abtPath) // nobody reads a list that the index does not name
	}
	if len(old) > 1 {
		l.removeOld(old[1:], nil)
		l.pruneCheckpoints()
	}
}

// swapSegments replaces segments in memory. The caller holds adm, so that no segment goes meanwhile.
func (l *Log) swapSegments(old []*segment, seg *segment) error {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if l.Pinned() {
		return ErrPinned
	}
	l.background.Wait() // an old one's index may be being written for the first time
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.segs, old[0]) // the others are there then: what a checkpoint covers goes from the beginning
	if i < 0 {
		return errRemoved
	}
	l.segs = slices.Concat(l.segs[:i], []*segment{seg}, l.segs[i+len(old):])
	for _, s := range old {
		l.files.drop(s)
	}
	l.tail.dropUpTo(seg.last) // its entries are as they were
	l.version++
	return nil
}
