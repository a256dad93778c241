package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// openRing opens the journal's file or makes it, and repeats what it holds. Everything is in the files then.
func openRing(opts Options) (*ring, error) {
	r := &ring{
		size: opts.Bytes, fail: opts.OnFailure, onSync: opts.OnSync, slots: make(chan struct{}, 1), head: block, floor: block,
		gone:    pathCount{},
		buffers: buffers{limit: opts.BufferBytes, writers: max(opts.Writers, 1), onError: opts.OnWriteError},
	}
	file, err := opts.JournalFS.OpenFile(opts.Path)
	var data []byte
	if errors.Is(err, fs.ErrNotExist) {
		file, err = r.create(opts)
	} else if err == nil {
		data, err = readAll(file)
	}
	if err != nil {
		return nil, err
	}
	r.file = file
	if data != nil {
		err = r.recover(opts, data)
	}
	if err == nil {
		err = r.settleFound(opts)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	r.openDirect(opts.JournalFS, opts.Path)
	return r, nil
}

// settleFound makes durable what is in the files, repeated or not: the process before this one may have been killed
// between a change and its sync, and what is read now must not be gone after a power failure. Only then does the
// journal say that nothing of it has to be repeated.
func (r *ring) settleFound(opts Options) (err error) {
	if r.tree, err = opts.FS.OpenTree(opts.Root); err != nil {
		return err
	}
	if t, ok := r.tree.(vfs.PerFileTree); ok {
		r.perFile = &perFile{fs: opts.FS, root: opts.Root, reason: t.Reason()}
	}
	if err = r.tree.Sync(); err == nil {
		err = r.putEmpty()
	}
	if err != nil {
		return errors.Join(err, r.tree.Close())
	}
	return nil
}

// createStep is how much of a new file is written at a time. Linux keeps in one piece in memory what was written at
// once, and the larger the piece, the longer a sync of some bytes in it takes.
const createStep = 4 << 10

// create makes the file, all of it written, so that no later sync of it has to find blocks or change its size.
func (r *ring) create(opts Options) (vfs.File, error) {
	r.salt = rand.Uint64()
	next := opts.Path + ".new"
	file, err := opts.JournalFS.Create(next)
	if err != nil {
		return nil, err
	}
	_, err = file.WriteAt(fileHead(r.salt), 0)
	zeros := make([]byte, min(createStep, r.size))
	for pos := int64(block); pos < r.size && err == nil; pos += int64(len(zeros)) {
		_, err = file.WriteAt(zeros[:min(int64(len(zeros)), r.size-pos)], pos)
	}
	if err == nil {
		err = file.Sync()
	}
	if err == nil {
		err = opts.JournalFS.Rename(next, opts.Path)
	}
	if err == nil {
		err = opts.JournalFS.SyncDir(filepath.Dir(opts.Path))
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// recover finds the frames in the journal's content, and repeats them.
//
// The last frame is made durable first. The process that wrote it may have ended before its sync, or because that
// failed. A replay overwrites files in place, and after a power failure only the same frame could mend them.
func (r *ring) recover(opts Options, data []byte) error {
	salt, frames, err := parseJournal(data)
	if r.salt, r.size = salt, int64(len(data)); err != nil || len(frames) == 0 {
		return err
	}
	last := frames[len(frames)-1]
	r.seq, r.head, r.floor = last.seq, last.end, frames[0].pos
	if _, err := r.file.WriteAt(data[last.pos:min(last.end, r.size)], last.pos); err != nil {
		return err
	}
	if err := r.file.Datasync(); err != nil {
		return err
	}
	return replay(opts.FS, opts.Root, frames)
}

// parseJournal returns the frames that a replay needs, oldest first.
func parseJournal(data []byte) (salt uint64, frames []frame, err error) {
	if salt, err = parseFileHead(data); err == nil {
		frames, err = findFrames(data, salt)
	}
	return salt, frames, err
}

// replay repeats the changes that the files may lack.
func replay(fsys vfs.FS, root string, frames []frame) error {
	var records []record
	for _, f := range frames {
		more, err := decodeRecords(f.records)
		if err != nil {
			return fmt.Errorf("commit %d: %w", f.seq, err)
		}
		records = append(records, more...)
	}
	void := voiding(records)
	for i, rec := range records {
		if isVoid(rec.path, void, i) {
			continue
		}
		if err := apply(fsys, filepath.Join(root, rec.path), rec); err != nil {
			return fmt.Errorf("replaying a change to %s: %w", rec.path, err)
		}
	}
	return nil
}

// voiding finds, for each path, the last record that makes the earlier ones void.
func voiding(records []record) map[string]int {
	last := map[string]int{}
	for i, rec := range records {
		if rec.kind.voids() {
			last[rec.path] = i
		}
	}
	return last
}

// isVoid says whether a later record of the path, or of a directory above it, voids record i.
func isVoid(path string, last map[string]int, i int) bool {
	for p := path; ; p = filepath.Dir(p) {
		if at, ok := last[p]; ok && at > i {
			return true
		}
		if p == "." || p == string(filepath.Separator) {
			return false
		}
	}
}

// apply repeats one change. What it was about may have gone since.
func apply(fsys vfs.FS, path string, rec record) error {
	switch rec.kind {
	case kindDir:
		return fsys.MkdirAll(path)
	case kindGone:
		return fsys.RemoveAll(path)
	case kindForget:
		return nil
	case kindFile:
		return applyFile(fsys, path, rec.data)
	}
	file, err := fsys.OpenFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if rec.kind == kindWrite {
		_, err = file.WriteAt(rec.data, rec.pos)
	} else if size, serr := file.Size(); serr != nil {
		err = serr
	} else if size > rec.pos {
		err = file.Truncate(rec.pos)
	}
	return errors.Join(err, file.Close())
}

// applyFile makes a file with the given content. One that begins with it is that file, and has only grown since: it
// keeps the rest. The content is written in any case, as a sync that failed may have left it in memory alone.
func applyFile(fsys vfs.FS, path string, data []byte) error {
	if err := fsys.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	has, err := beginsWith(fsys, path, data)
	if err != nil {
		return err
	}
	open := fsys.Create
	if has {
		open = fsys.OpenFile
	}
	file, err := open(path)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(data, 0)
	return errors.Join(err, file.Close())
}

func beginsWith(fsys vfs.FS, path string, data []byte) (bool, error) {
	file, err := fsys.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer file.Close()
	got := make([]byte, len(data))
	n, err := file.ReadAt(got, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	return bytes.Equal(got[:n], data), nil
}

func readAll(file vfs.File) ([]byte, error) {
	size, err := file.Size()
	if err != nil {
		return nil, err
	}
	data := make([]byte, size)
	if _, err := file.ReadAt(data, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return data, nil
}

// relative is a path as records have it.
func relative(root, path string) string {
	return strings.TrimPrefix(strings.TrimPrefix(path, root), string(filepath.Separator))
}
