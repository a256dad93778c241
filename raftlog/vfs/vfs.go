// Package vfs is the seam between the log and a file system. Three implementations stand behind it: OS for real disks,
// Mem for tests that crash (it keeps only what was synced), and Faulty, which puts errors and damage into either.
// Unsynced is for tests that need no durability.
//
// Paths use the separator of the operating system. Every implementation is safe for concurrent use.
package vfs

import (
	"errors"
	"io"
)

// Sentinels. Implementations wrap them together with the error of the operating system, so that errors.Is finds both.
var (
	// ErrNoSpace comes when the disk or a quota is full. What was asked for may have happened in part; the caller has
	// to undo it.
	ErrNoSpace = errors.New("no space left on device")
	// ErrLocked comes from Lock when another holder, in this process or in another one, has the file.
	ErrLocked = errors.New("locked by another process")
	// ErrUnwritten: the operation needs an earlier write, perhaps to another file, that is buffered and keeps failing.
	ErrUnwritten = errors.New("a buffered write has failed")
	// ErrUncertain: the operation has failed, but may have taken effect, now or after a crash.
	ErrUncertain = errors.New("not known to be durable")
	// ErrCrashed comes from every file and lock of a Mem that were opened before its Crash.
	ErrCrashed = errors.New("file system crashed")
)

// FS is a file system. Creating, renaming and removing are durable only after SyncDir of the directory they happened
// in.
type FS interface {
	// Create makes an empty file for reading and writing; an existing one is emptied.
	Create(name string) (File, error)
	// Open opens a file for reading only.
	Open(name string) (File, error)
	// OpenFile opens an existing file for reading and writing.
	OpenFile(name string) (File, error)
	// Remove removes a file or an empty directory. Files that are open stay readable through their handles.
	Remove(name string) error
	// RemoveAll removes a whole tree. It is no error if there is none.
	RemoveAll(name string) error
	// Rename replaces newName by oldName in one step; both are in the same directory. After an error nothing has
	// changed, unless it wraps ErrUncertain.
	Rename(oldName, newName string) error
	// MkdirAll makes a directory and its parents.
	MkdirAll(name string) error
	// ReadDir lists a directory, sorted by name.
	ReadDir(name string) ([]Info, error)
	// Stat describes a file. The error is fs.ErrNotExist if there is none.
	Stat(name string) (Info, error)
	// SyncDir makes the creations, renames and removals in a directory durable.
	SyncDir(name string) error
	// OpenTree returns a handle with which everything below a directory can be made durable at once.
	OpenTree(dir string) (Tree, error)
	// Lock takes an exclusive lock on a file, creating it, until the returned handle is closed. The error wraps
	// ErrLocked if it is taken.
	Lock(name string) (io.Closer, error)
	// FreeBytes says how many bytes an unprivileged process may still write on the file system that holds name.
	FreeBytes(name string) (int64, error)
}

// File is an open file. Offsets and sizes are in bytes.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// WriteVecAt writes the buffers one after the other from offset off on, as if they were one. The buffers are not
	// changed.
	WriteVecAt(bufs [][]byte, off int64) (int64, error)
	// Datasync makes the content durable, and as much of the size as is needed to read it. After an error nothing is
	// known about what is on the disk, and a second call may succeed without having written anything: never retry.
	Datasync() error
	// Sync is Datasync that makes all metadata durable too, a smaller size in particular.
	Sync() error
	// Preallocate reserves disk blocks for n bytes from off on and makes the file at least off+n long, reading as
	// zeros. It is no error if the file system cannot do it; then nothing happens. The error wraps ErrNoSpace if there
	// is too little space.
	Preallocate(off, n int64) error
	// Truncate sets the size. Bytes that come back by a later extension read as zeros.
	Truncate(size int64) error
	// Size is the present size.
	Size() (int64, error)
	// Orphaned says that the file has no name, and is open only by this handle, in any process. So nobody else will
	// see its content again, unless a crash brings back a name. It is false where that cannot be told.
	Orphaned() bool
	// Uncache is a hint that the first n bytes will not be read soon: the memory that caches them is better used for
	// others. It changes neither the content nor what is durable.
	Uncache(n int64)
	// WriteBack is a hint that n bytes from off on will not change again: they may go to the disk now, so that a later
	// sync has less to write. It does not wait for that, and promises nothing. A failure is for the next sync to report.
	WriteBack(off, n int64)
}

// JournaledFile is a File whose small writes become durable in a commit that it shares with other files.
type JournaledFile interface {
	File
	// WriteBehind is WriteVecAt for a caller that will ask for a sync soon. Until that sync has returned, the death of
	// the process may lose the bytes. They can be read at once, through every handle that was opened after this one.
	WriteBehind(bufs [][]byte, off int64) (int64, error)
	// PrepareSync hands what was written to the next commit and returns that commit. It returns nil if the file needs
	// a Datasync instead. It waits neither for the disk nor for a call that does, and may be called after Close.
	PrepareSync() Commit
}

// PriorityFile is a JournaledFile whose syncs can overtake those of other files.
type PriorityFile interface {
	// Prioritize makes later writes durable by a sync of the file itself whenever a shared commit would be slow.
	Prioritize()
}

// Commit is a group of writes that become durable together.
type Commit interface {
	// Wait returns when the writes are durable. Any number of goroutines may wait for commits, in any order. An error
	// is final, and every caller gets it.
	Wait() error
}

// DirectAlignment is the unit of direct writes: their position, size and address in memory are multiples of it.
const DirectAlignment = 4 << 10

// DirectFS is an FS that may be able to write past the page cache.
type DirectFS interface {
	// OpenDirect opens an existing file for direct writes. They still need a Datasync, by any handle of the file, and
	// fail with EINVAL if they are not aligned. If OpenDirect fails, the file can be written in the usual way.
	OpenDirect(name string) (File, error)
}

// ReservingFS is an FS whose Preallocate may succeed without reserving anything, as on copy-on-write file systems.
type ReservingFS interface {
	// Reserves says whether writes to preallocated space in a directory are known to need no further space.
	Reserves(dir string) bool
}

// Tree is a directory with all that is below it.
type Tree interface {
	// Sync makes content, sizes and names below the directory durable, as they were when it was called. The error may
	// be about a write that the system tried in the background since OpenTree. As for a file, nothing is known after an
	// error.
	Sync() error
	io.Closer
}

// Info describes a file.
type Info struct {
	Name string // without the directory
	Size int64  // bytes; of a directory it means nothing
	Dir  bool
}
