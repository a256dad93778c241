package raftlog

import (
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// SealedFiles is the part of a log that a new replica can take over as files: the sealed segments, up to the last one
// at whose end there is a checkpoint. CopySealed makes another log of them.
type SealedFiles struct {
	Begin []byte // the checkpoint before the first entry; nil if the log begins with entry 1
	End   []byte // the checkpoint at the end of the last segment
	// Between are checkpoints at the ends of other segments, oldest first. Trim cuts a log only where there is one.
	Between    [][]byte
	Compaction Compaction
	Segments   []SealedFile // oldest first; none: there is nothing to take over
	Condensed  bool         // the log may have gaps (Log.CondensedEnd)
}

// SealedFile is a segment as it was when it was listed. Compaction may have replaced it since.
type SealedFile struct {
	First Index
	Salt  uint64
	Bytes int64
}

// SealedFiles lists what can be taken over.
func (l *Log) SealedFiles() (out SealedFiles, err error) {
	l.adm.Lock()
	defer l.adm.Unlock()
	if err := l.usable(); err != nil {
		return out, err
	}
	out, begin, ends := l.listSealed()
	if len(ends) == 0 {
		return SealedFiles{}, nil
	}
	out.Condensed = l.CondensedEnd() > 0
	if begin > 0 {
		out.Begin, err = l.checkpointFile(begin)
	}
	if err == nil {
		out.End, err = l.checkpointFile(ends[len(ends)-1])
	}
	if err == nil {
		out.Between, err = l.checkpointsAmong(ends[:len(ends)-1], len(out.End))
	}
	return out, err
}

// listSealed lists the sealed segments up to the last one that ends at a checkpoint. begin is the index at which the
// log starts, and ends are the indexes of those checkpoints.
func (l *Log) listSealed() (out SealedFiles, begin Index, ends []Index) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	out.Compaction = l.compaction // before the segments are read: they may be more compact by then, and never less
	var segments []SealedFile
	for _, s := range l.segs {
		if !s.sealed {
			break
		}
		segments = append(segments, SealedFile{First: s.header.first, Salt: s.header.salt, Bytes: s.end})
		if l.hasCheckpoint(s.last) {
			out.Segments, ends = segments, append(ends, s.last)
		}
	}
	return out, l.start.index, ends
}

// betweenBytes is the size that SealedFiles.Between aims at. It never has more than twice as much.
const betweenBytes = 4 << 20

// checkpointsAmong reads the checkpoints at some indexes, or evenly spread ones of them if they are too large together.
// size is that of one, as a guess. The caller holds adm.
func (l *Log) checkpointsAmong(indexes []Index, size int) (files [][]byte, err error) {
	step := len(indexes)*size/betweenBytes + 1
	for i, total := step-1, 0; i < len(indexes); i += step {
		b, err := l.checkpointFile(indexes[i])
		if total += len(b); err != nil || total > 2*betweenBytes {
			return files, err
		}
		files = append(files, b)
	}
	return files, nil
}

// checkpointFile reads the checkpoint of an index. The caller holds adm.
func (l *Log) checkpointFile(i Index) ([]byte, error) {
	k := slices.IndexFunc(l.checkpoints, func(c checkpointInfo) bool { return c.index == i })
	if k < 0 {
		return nil, fmt.Errorf("%s: %w: there is no checkpoint at entry %d", l.dir, ErrInvalid, i)
	}
	_, b, err := l.readCheckpoint(l.checkpoints[k])
	return b, err
}

// ReadSealed reads up to n bytes of a segment from an offset in its file on. Nothing verifies them: CopySealed does.
// The error wraps ErrInvalid if the segment has been replaced or removed.
func (l *Log) ReadSealed(f SealedFile, offset int64, n int) ([]byte, error) {
	seg := l.segmentOfFile(f)
	if seg == nil || offset < 0 || offset >= f.Bytes {
		return nil, fmt.Errorf("%s: %w: there is no such segment from entry %d on any more", l.dir, ErrInvalid, f.First)
	}
	h, err := l.acquireStored(seg)
	if err != nil {
		return nil, err
	}
	defer l.files.release(h)
	b := make([]byte, min(int64(n), f.Bytes-offset))
	if got, err := l.scheduledOnce(&readWait{work: WorkRebuild}, h.file).ReadAt(b, offset); got < len(b) {
		return nil, err
	}
	return b, nil
}

// segmentOfFile returns nil if the segment has been replaced or removed.
func (l *Log) segmentOfFile(f SealedFile) *segment {
	l.mu.RLock()
	defer l.mu.RUnlock()
	i := slices.IndexFunc(l.segs, func(s *segment) bool { return s.header.first == f.First && s.header.salt == f.Salt })
	if i < 0 || f.Bytes != l.segs[i].end {
		return nil
	}
	return l.segs[i]
}

// CopySealed makes a log in an empty directory out of the files of another one. read returns bytes of a segment from an
// offset on, at least one, and the header of 64 bytes in one piece.
//
// After a crash or an error, the directory holds a log that begins as the other one does and ends sooner. The caller
// has to empty it in two cases. One is a *DamageError: what was read is not what a log consists of. The other is a log
// with condensed segments, which is of no use without the checkpoint at its end.
func CopySealed(opts Options, from SealedFiles, read func(f SealedFile, offset int64) ([]byte, error)) error {
	end, _, err := decodeCheckpoint(from.End)
	if err != nil {
		return fmt.Errorf("the checkpoint at the end: %w", err)
	}
	l, err := beginAfter(opts, from.Begin)
	if err != nil {
		return err
	}
	for i, f := range from.Segments {
		if err := l.copySegment(f, read); err != nil {
			return fmt.Errorf("%s: copying the segment from entry %d on: %w", l.dir, f.First, err)
		}
		if i == 0 {
			continue
		}
		if err := l.indexCopied(from.Segments[i-1]); err != nil {
			return err
		}
	}
	// Checkpoints come after all segments, oldest first. So a crash leaves none whose entries are missing.
	for _, b := range append(slices.Clip(from.Between), from.End) {
		if err := l.copyCheckpoint(b); err != nil {
			return err
		}
	}
	if l, err = Open(opts); err != nil { // it reads and verifies the last segment, which has no index
		return err
	}
	// The other log may be compacted beyond these files. What follows may come from a leader whose log is not.
	done := Compaction{Clean: min(from.Compaction.Clean, end.NextOffset)}
	done.Tombstones = min(from.Compaction.Tombstones, done.Clean)
	// The last segment is sealed here, too. Otherwise it would grow past its checkpoint, and this log would have no files
	// for the next new replica.
	if err = l.Roll(); err == nil && done != (Compaction{}) {
		err = l.SetCompaction(done)
	}
	return errors.Join(err, l.Close())
}

// copyCheckpoint stores the checkpoint of another log.
func (l *Log) copyCheckpoint(b []byte) error {
	c, _, err := decodeCheckpoint(b)
	if err == nil {
		b, err = encodeCheckpoint(c, false, l.now())
	}
	if err != nil {
		return err
	}
	return writeFile(l.fs, l.path(numbered(c.Index, ckptExt)), b)
}

// beginAfter makes an empty log that begins after a checkpoint, and closes it. Files may then be added to it.
func beginAfter(opts Options, checkpoint []byte) (*Log, error) {
	l, err := Open(opts)
	if err != nil {
		return nil, err
	}
	if l.start.index > 0 || l.last > 0 {
		err = fmt.Errorf("%s: %w: the log is not empty", l.dir, ErrInvalid)
	} else if checkpoint != nil {
		var c Checkpoint
		if c, _, err = decodeCheckpoint(checkpoint); err == nil {
			err = l.install(c)
		}
	}
	return l, errors.Join(err, l.Close())
}

// copySegment adds a file behind those that are there. It is whole and durable before it has its name, and has its name
// durably before the next one comes.
func (l *Log) copySegment(f SealedFile, read func(SealedFile, int64) ([]byte, error)) error {
	path := l.path(numbered(f.First, segmentExt))
	out, err := l.fs.Create(path + tmpExt)
	if err != nil {
		return err
	}
	if err := errors.Join(l.fillSegment(out, f, read), out.Close()); err != nil {
		return err // the next Open removes the file
	}
	if err := l.fs.Rename(path+tmpExt, path); err != nil {
		return err
	}
	return syncDir(l.fs, l.dir)
}

// indexCopied verifies a copied segment and writes its index. Open would do that too, but with the indexes of all
// segments in memory at once. The next segment has to be durable already, because the index says that there is one.
func (l *Log) indexCopied(f SealedFile) error {
	path := l.path(numbered(f.First, segmentExt))
	file, err := l.fs.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	head, err := readUpTo(file, segmentHeaderSize)
	if err != nil {
		return err
	}
	header, err := decodeSegmentHeader(head)
	if err != nil || header.first != f.First {
		return &DamageError{File: path, Reason: "its header is not that of the segment that was to be copied"}
	}
	seg := newSegment(l.dir, header)
	scanned, err := scanSealed(seg, file, f.Bytes)
	if err != nil {
		return err
	}
	return l.writeIndex(seg, scanned.record(true), scanned.points, scanned.aborted)
}

// fillSegment writes what is read, and syncs it now and then, as one sync of a whole segment would hold up those of
// appends.
func (l *Log) fillSegment(out vfs.File, f SealedFile, read func(SealedFile, int64) ([]byte, error)) error {
	for at, synced := int64(0), int64(0); at < f.Bytes; {
		b, err := read(f, at)
		if err == nil && (len(b) == 0 || int64(len(b)) > f.Bytes-at) {
			err = fmt.Errorf("%w: %d bytes were read at %d of %d", ErrInvalid, len(b), at, f.Bytes)
		}
		if err == nil && at == 0 {
			err = l.adoptHeader(f, b)
		}
		if err != nil {
			return err
		}
		if _, err := out.WriteAt(b, at); err != nil {
			return err
		}
		out.WriteBack(at, int64(len(b)))
		l.scheduler.Wait(WorkRebuild, nil, int64(len(b)))
		if at += int64(len(b)); at-synced >= rewriteSync {
			if err := out.Datasync(); err != nil {
				return err
			}
			synced = at
		}
	}
	return out.Sync()
}

// adoptHeader gives a segment of another log the epoch of this one. Frames do not depend on it.
func (l *Log) adoptHeader(f SealedFile, b []byte) error {
	h, err := decodeSegmentHeader(b)
	if errors.Is(err, ErrNewerFormat) {
		return err
	}
	if err != nil {
		return &DamageError{File: l.path(numbered(f.First, segmentExt)), Reason: err.Error()}
	}
	h.epoch = l.start.epoch
	copy(b, h.encode())
	return nil
}
