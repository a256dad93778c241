//go:build unix && !linux

package vfs

import (
	"io"
	"runtime"

	"golang.org/x/sys/unix"
)

func (osFS) OpenTree(dir string) (Tree, error) {
	return newWalkedTree(dir, runtime.GOOS+" has no syncfs")
}

// blockBytes is the unit of the block counts.
func blockBytes(st *unix.Statfs_t) uint64 { return uint64(st.Bsize) }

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
