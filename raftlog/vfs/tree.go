package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"
)

// PerFileTree is a Tree on a system that cannot sync many files with one reliable call. Its Sync opens and syncs every
// file, so a caller that knows which files changed does better to sync only those. Sync may miss a file that is renamed
// during the call, and does not repeat an error that an earlier sync of a file has reported.
type PerFileTree interface {
	Tree
	// Reason says why files are synced one by one.
	Reason() string
}

// treeSyncsAtOnce bounds the files that a walkedTree has open. Concurrent syncs share the flushes of the disk.
const treeSyncsAtOnce = 8

// walkedTree is the PerFileTree of the operating system.
type walkedTree struct {
	dir, reason string
	fsync       func(*os.File) error
}

func newWalkedTree(dir, reason string) (Tree, error) {
	dir, err := filepath.EvalSymlinks(dir) // WalkDir does not follow a link, even at its root
	if err != nil {
		return nil, mapError(err)
	}
	return &walkedTree{dir: dir, reason: reason, fsync: (*os.File).Sync}, nil
}

func (t *walkedTree) Reason() string { return t.reason }

func (t *walkedTree) Sync() error {
	var syncs errgroup.Group
	syncs.SetLimit(treeSyncsAtOnce)
	err := filepath.WalkDir(t.dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() && e.Name() == "lost+found" {
			return fs.SkipDir // it belongs to the file system, and only root may open it
		}
		if err == nil && (e.IsDir() || e.Type().IsRegular()) {
			syncs.Go(func() error { return t.syncOne(path) })
		}
		return unlessRemoved(err)
	})
	return mapError(errors.Join(err, syncs.Wait()))
}

func (t *walkedTree) syncOne(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return unlessRemoved(err)
	}
	return errors.Join(t.fsync(f), f.Close())
}

func (*walkedTree) Close() error { return nil }

// unlessRemoved drops the error about a file that was removed since its directory was listed.
func unlessRemoved(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
