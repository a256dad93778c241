//go:build unix && !linux

package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

type osTree string

func (osFS) OpenTree(dir string) (Tree, error) { return osTree(dir), nil }

// Sync syncs one file after the other.
func (t osTree) Sync() error {
	return filepath.WalkDir(string(t), func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && !e.Type().IsRegular() {
			return nil
		}
		var f *os.File
		if err == nil {
			f, err = os.Open(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // removed since the listing
		}
		if err != nil {
			return mapError(err)
		}
		return mapError(errors.Join(f.Sync(), f.Close()))
	})
}

func (osTree) Close() error { return nil }

// Datasync is a full sync where fdatasync is missing or does not reach the platters (package os uses F_FULLFSYNC on
// darwin).
func (o *osFile) Datasync() error { return o.Sync() }

// Preallocate does nothing: without fallocate the file simply grows.
func (o *osFile) Preallocate(off, n int64) error { return nil }

// Orphaned cannot tell who has the file open.
func (o *osFile) Orphaned() bool { return false }

// Uncache leaves the cache to the operating system.
func (o *osFile) Uncache(int64) {}

// WriteBack leaves the time of writing to the operating system.
func (o *osFile) WriteBack(off, n int64) {}

func (o *osFile) WriteVecAt(bufs [][]byte, off int64) (int64, error) { return writeEach(o, bufs, off) }

// writeEach is WriteVecAt by one WriteAt per buffer.
func writeEach(w io.WriterAt, bufs [][]byte, off int64) (int64, error) {
	var total int64
	for _, b := range bufs {
		n, err := w.WriteAt(b, off+total)
		total += int64(n)
		if err != nil {
			return total, err
		}
	}
	return total, nil
}
