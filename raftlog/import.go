package raftlog

import (
	"bytes"
	"errors"
	"io"
)

// Import builds a log from adjoining objects. The directory is unusable until Finish has succeeded: after a crash the
// caller has to empty it.
type Import struct {
	opts Options
	log  *Log // closed
}

// BeginImport begins a log in an empty directory, after an encoded checkpoint or, without one, at entry 1.
func BeginImport(opts Options, begin []byte) (*Import, error) {
	l, err := beginAfter(opts, begin)
	return &Import{opts: opts, log: l}, err
}

// Add stores an object as the next segment. It may be repeated after an error, which wraps ErrCorruptObject if the
// bytes are wrong.
func (im *Import) Add(r io.Reader, info ObjectInfo) error {
	if err := info.check(); err != nil {
		return err
	}
	l := im.log
	if err := removeIfThere(l.fs, l.path(numbered(info.FirstIndex, segmentExt)+tmpExt)); err != nil {
		return err
	}
	verified, out := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		out.CloseWithError(VerifyObject(io.TeeReader(r, out), info))
	}()
	defer func() {
		verified.Close()
		<-done
	}()
	return im.store(verified, info)
}

// store writes the segment and the checkpoint of an object. r reaches EOF only if the object is valid.
func (im *Import) store(r io.Reader, info ObjectInfo) error {
	buf := make([]byte, min(wholeChunk, info.SegmentBytes))
	file := SealedFile{First: info.FirstIndex, Bytes: info.SegmentBytes}
	err := im.log.copySegment(file, func(_ SealedFile, at int64) ([]byte, error) {
		n, err := io.ReadFull(r, buf[:min(int64(len(buf)), file.Bytes-at)])
		return buf[:n], err
	})
	if _, damaged := errors.AsType[*DamageError](err); damaged {
		return corruptObject(errBadCRC)
	}
	if err != nil {
		return err
	}
	rest, err := io.ReadAll(r)
	if err != nil || !bytes.HasPrefix(rest, []byte(ckptMagic)) {
		return err
	}
	footer, err := decodeObjectFooter(rest[len(rest)-objectFooterSize:], info)
	if err != nil {
		return corruptObject(err)
	}
	return im.log.copyCheckpoint(rest[:footer.checkpoint])
}

// Finish stores the checkpoint at the end of the last object and opens the log, which checks that the segments adjoin
// and agree with that checkpoint.
func (im *Import) Finish(end Checkpoint, compacted Compaction) (*Log, error) {
	b, err := end.Encode()
	if err == nil {
		err = im.log.copyCheckpoint(b)
	}
	if err != nil {
		return nil, err
	}
	l, err := Open(im.opts)
	if err != nil {
		return nil, err
	}
	if err = l.Roll(); err == nil && compacted != (Compaction{}) {
		err = l.SetCompaction(compacted)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}
