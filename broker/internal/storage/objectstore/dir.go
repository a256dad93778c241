package objectstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// No object name begins with a dot.
const (
	uploadsDir = ".uploads"
	lockFile   = ".lock"
)

// Dir is a Store in a directory, with one file per object. Several processes can share it: an object is written and
// synced under a temporary name, and all changes of names happen under a file lock.
type Dir struct {
	root    string
	syncDir func(string) error
}

// NewDir returns the store in a directory. The first write creates the directory.
func NewDir(root string) *Dir { return &Dir{filepath.Clean(root), vfs.OS().SyncDir} }

func (d *Dir) path(name string) string { return filepath.Join(d.root, filepath.FromSlash(name)) }

// Create implements Store.
func (d *Dir) Create(ctx context.Context, name string, body io.Reader, size int64) error {
	return d.put(ctx, name, Exactly(body, size), "")
}

// Replace implements Store.
func (d *Dir) Replace(ctx context.Context, name string, data []byte, ifVersion Version) error {
	if err := CheckSmall(name, int64(len(data))); err != nil {
		return err
	}
	return d.put(ctx, name, bytes.NewReader(data), ifVersion)
}

// put syncs the content before the rename, so a crash leaves either the whole object or a file for AbortUploads.
func (d *Dir) put(ctx context.Context, name string, body io.Reader, ifVersion Version) error {
	if err := CheckName(name); err != nil {
		return err
	}
	if err := makeDirs(d.path(uploadsDir)); err != nil {
		return err
	}
	f, err := os.CreateTemp(d.path(uploadsDir), "")
	if err != nil {
		return err
	}
	if _, err = io.CopyBuffer(contextWriter{ctx, f}, body, make([]byte, 256<<10)); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = d.locked(ctx, func() error { return d.publish(ctx, f.Name(), name, ifVersion) })
	}
	if err != nil {
		_ = os.Remove(f.Name())
		return fmt.Errorf("%s: %w", name, err)
	}
	return d.syncParent(name)
}

// syncParent makes the change of a name durable. It runs without the lock, so that a process whose syncs hang does not
// stop the others. If deletions have removed the parent, it syncs the nearest directory that remains.
func (d *Dir) syncParent(name string) error {
	for dir := path.Dir(name); ; dir = path.Dir(dir) {
		err := d.syncDir(d.path(dir))
		if dir == "." || !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
}

func (d *Dir) publish(ctx context.Context, temporary, name string, ifVersion Version) error {
	_, err := d.Stat(ctx, name)
	exists := err == nil
	var version Version
	if exists && ifVersion != "" {
		_, version, err = d.Load(ctx, name)
	}
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	if exists != (ifVersion != "") || version != ifVersion {
		return ErrConflict
	}
	parent := filepath.Dir(d.path(name))
	if err := makeDirs(parent); err != nil {
		return err
	}
	return os.Rename(temporary, d.path(name))
}

func (d *Dir) locked(ctx context.Context, do func() error) error {
	for {
		lock, err := vfs.OS().Lock(d.path(lockFile))
		if err == nil {
			defer lock.Close()
			return do()
		}
		if !errors.Is(err, vfs.ErrLocked) {
			return err
		}
		select {
		case <-time.After(2 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// makeDirs is a durable os.MkdirAll.
func makeDirs(dir string) error {
	parent := filepath.Dir(dir)
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return err
	}
	if err := makeDirs(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return vfs.OS().SyncDir(parent)
}

type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

func (c contextWriter) Write(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.w.Write(p)
}

// Delete implements Store. It also removes the directories that become empty.
func (d *Dir) Delete(ctx context.Context, name string) error {
	if _, err := d.Stat(ctx, name); errors.Is(err, ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	err := d.locked(ctx, func() error {
		if err := os.Remove(d.path(name)); err != nil {
			return unlessMissing(err)
		}
		dir := path.Dir(name)
		for dir != "." && syscall.Rmdir(d.path(dir)) == nil {
			dir = path.Dir(dir)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return d.syncParent(name)
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (d *Dir) open(ctx context.Context, name string) (*os.File, Info, error) {
	if err := errors.Join(ctx.Err(), CheckName(name)); err != nil {
		return nil, Info{}, err
	}
	f, err := os.Open(d.path(name))
	if err == nil {
		var stat fs.FileInfo
		if stat, err = f.Stat(); err == nil && !stat.IsDir() {
			return f, Info{Name: name, Size: stat.Size(), Modified: stat.ModTime()}, nil
		}
		_ = f.Close()
	}
	if unlessMissing(err) == nil {
		err = fmt.Errorf("%s: %w", name, ErrNotFound)
	}
	return nil, Info{}, err
}

// Stat implements Store.
func (d *Dir) Stat(ctx context.Context, name string) (Info, error) {
	f, info, err := d.open(ctx, name)
	if err != nil {
		return Info{}, err
	}
	return info, f.Close()
}

// Get implements Store.
func (d *Dir) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	f, info, err := d.open(ctx, name)
	if err != nil {
		return nil, err
	}
	if length, err = RangeLength(name, info.Size, offset, length); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return struct {
		io.Reader
		io.Closer
	}{Exactly(io.NewSectionReader(f, offset, length), length), f}, nil
}

// Load implements Store.
func (d *Dir) Load(ctx context.Context, name string) ([]byte, Version, error) {
	body, err := d.Get(ctx, name, 0, -1)
	return load(name, body, err)
}

var errListingStopped = errors.New("the caller stopped the listing")

// List implements Store.
func (d *Dir) List(ctx context.Context, prefix string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		err := CheckPrefix(prefix)
		if err == nil {
			dir, _ := path.Split(prefix)
			err = d.walk(ctx, dir, prefix, yield)
		}
		if err != nil && !errors.Is(err, errListingStopped) {
			yield(Info{}, fmt.Errorf("listing %s: %w", prefix, err))
		}
	}
}

// walk lists dir, which is empty or ends with a slash. Files may be deleted meanwhile.
func (d *Dir) walk(ctx context.Context, dir, prefix string, yield func(Info, error) bool) error {
	entries, err := os.ReadDir(d.path(dir))
	if err != nil {
		return unlessMissing(err)
	}
	var names []string
	for _, e := range entries {
		name := dir + e.Name()
		if CheckName(name) != nil || !strings.HasPrefix(name, prefix) || name == "lost+found" {
			continue
		}
		if e.IsDir() {
			name += "/" // so that "a-b" sorts before "a/b"
		}
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		var info Info
		if strings.HasSuffix(name, "/") {
			err = d.walk(ctx, name, prefix, yield)
		} else if info, err = d.Stat(ctx, name); err == nil && !yield(info, nil) {
			err = errListingStopped
		}
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
	}
	return nil
}

// AbortUploads implements Aborter. It removes all temporary files that were last written before the time.
func (d *Dir) AbortUploads(_ context.Context, _ string, before time.Time) error {
	entries, err := os.ReadDir(d.path(uploadsDir))
	errs := []error{unlessMissing(err)}
	for _, e := range entries {
		if stat, err := e.Info(); err == nil && stat.ModTime().Before(before) {
			errs = append(errs, unlessMissing(os.Remove(d.path(path.Join(uploadsDir, e.Name())))))
		}
	}
	return errors.Join(errs...)
}
