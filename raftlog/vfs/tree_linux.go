package vfs

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// osTree stays open, as the kernel reports to each open file the errors of background writes since it was opened
// (syncfs(2), Linux 5.8).
type osTree struct{ f *os.File }

func (osFS) OpenTree(dir string) (Tree, error) {
	st, err := statfs(dir)
	if err != nil {
		return nil, err
	}
	var system unix.Utsname
	_ = unix.Uname(&system) // an unknown release counts as an old one
	if reason := distrustSyncfs(unix.ByteSliceToString(system.Release[:]), uint32(st.Type)); reason != "" {
		return newWalkedTree(dir, reason)
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, mapError(err)
	}
	return osTree{f}, nil
}

// Sync syncs the whole file system that holds the directory: with hundreds of files that is one wait instead of
// hundreds.
func (t osTree) Sync() error {
	err := retry(func() error { return unix.Syncfs(int(t.f.Fd())) })
	if err != nil {
		return mapError(&os.PathError{Op: "syncfs", Path: t.f.Name(), Err: err})
	}
	return nil
}

func (t osTree) Close() error { return t.f.Close() }

// distrustSyncfs returns why a successful syncfs does not prove that the files are durable, or "" if it does. File
// systems implement the call themselves, so only known ones pass. Some releases of ZFS, for example, report success
// while the pool is suspended.
func distrustSyncfs(release string, fsType uint32) string {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil || major < 5 || major == 5 && minor < 8 {
		return fmt.Sprintf("syncfs reports no write errors before Linux 5.8, and this is %q", release)
	}
	switch fsType {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.TMPFS_MAGIC:
		return ""
	}
	return fmt.Sprintf("syncfs is used only on ext4, XFS, Btrfs and tmpfs, and this file system has type %#x", fsType)
}
