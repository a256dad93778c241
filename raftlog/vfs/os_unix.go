//go:build unix

package vfs

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// mapError adds ErrNoSpace to the errors that mean it.
func mapError(err error) error {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	return err
}

// openFile is os.OpenFile for regular files. It spares the system calls with which package os finds out that a
// regular file is none to poll: a broker that starts opens tens of thousands of files.
func openFile(name string, flag int, perm uint32) (*os.File, error) {
	fd := -1
	err := retry(func() (err error) {
		fd, err = unix.Open(name, flag|unix.O_CLOEXEC, perm)
		return err
	})
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(fd), name), nil
}

// rename is os.Rename without its look whether the new name is a directory.
func rename(oldName, newName string) error {
	if err := retry(func() error { return unix.Rename(oldName, newName) }); err != nil {
		return &os.LinkError{Op: "rename", Old: oldName, New: newName, Err: err}
	}
	return nil
}

// lockFile holds a flock, which the kernel drops when the process dies, however it dies. Two open files of one process
// exclude each other too.
func lockFile(name string) (io.Closer, error) {
	f, err := openFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, mapError(err)
	}
	err = retry(func() error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) })
	if err == nil {
		return f, nil
	}
	f.Close()
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, fmt.Errorf("%s: %w", name, ErrLocked)
	}
	return nil, fmt.Errorf("lock %s: %w", name, err)
}

func freeBytes(name string) (int64, error) {
	st, err := statfs(name)
	return inBytes(uint64(st.Bavail), blockBytes(&st)), err
}

func totalBytes(name string) (int64, error) {
	st, err := statfs(name)
	return inBytes(uint64(st.Blocks), blockBytes(&st)), err
}

func statfs(name string) (unix.Statfs_t, error) {
	var st unix.Statfs_t
	if err := retry(func() error { return unix.Statfs(name, &st) }); err != nil {
		return unix.Statfs_t{}, &os.PathError{Op: "statfs", Path: name, Err: err}
	}
	return st, nil
}

func inBytes(blocks, size uint64) int64 {
	if size != 0 && blocks > math.MaxInt64/size {
		return math.MaxInt64
	}
	return int64(blocks * size)
}

// retry repeats a call that a signal interrupted.
func retry(call func() error) error {
	for {
		if err := call(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
