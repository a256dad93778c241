package main

import (
	"fmt"
	"os"
	"syscall"
)

// mountSmall puts a file system of so many bytes in memory at dir, in the mount namespace of this process and its
// children.
func mountSmall(dir string, bytes int64) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d", bytes))
}

func unmount(dir string) error { return syscall.Unmount(dir, syscall.MNT_DETACH) }

const (
	signalStop     = syscall.SIGSTOP
	signalContinue = syscall.SIGCONT
)
