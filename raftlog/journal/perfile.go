package journal

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

const (
	// syncsAtOnce bounds the files that perFile has open. Concurrent syncs share the flushes of the disk.
	syncsAtOnce = 8
	// descriptorWait is how long perFile waits for a free file descriptor before the journal fails.
	descriptorWait  = 30 * time.Second
	descriptorRetry = 50 * time.Millisecond
)

// perFile syncs only what a replay would change. Its cost depends on the journal's size, not on the number of files.
type perFile struct {
	fs           vfs.FS
	root, reason string

	// After a failed write the kernel marks the pages clean. Once a sync has reported the error, a descriptor that is
	// opened later does not. So failed keeps the first error of the syncs that files do themselves, and each of these
	// syncs holds direct for reading until its result is stored.
	direct sync.RWMutex
	failed atomic.Pointer[error]
}

// PerFileReason says why the journal syncs files one by one. It is empty if one call syncs all of them.
func (j *FS) PerFileReason() string {
	if j.ring.perFile == nil {
		return ""
	}
	return j.ring.perFile.reason
}

// syncDirectly runs the sync of a file that may have records in the journal.
func (r *ring) syncDirectly(sync func() error) error {
	p := r.perFile
	if p == nil {
		return r.timed(sync)
	}
	p.direct.RLock()
	defer p.direct.RUnlock()
	err := r.timed(sync)
	if err != nil {
		p.failed.CompareAndSwap(nil, &err)
	}
	return err
}

// syncFiles makes the changes of the commits durable in the files.
func (r *ring) syncFiles(commits []*commit) error {
	if r.perFile == nil {
		return r.tree.Sync()
	}
	return r.perFile.sync(commits)
}

// sync syncs the paths of the commits and all directories above them. The order does not matter, because the journal
// keeps the commits until all syncs have succeeded.
func (p *perFile) sync(commits []*commit) error {
	paths := map[string]bool{}
	for _, c := range commits {
		for _, path := range c.paths {
			for ; !paths[path]; path = filepath.Dir(path) { // ends at ".", which is its own directory
				paths[path] = true
			}
		}
	}
	var syncs errgroup.Group
	syncs.SetLimit(syncsAtOnce)
	deadline := time.Now().Add(descriptorWait)
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		syncs.Go(func() error { return p.syncPath(filepath.Join(p.root, path), deadline) })
	}
	if err := syncs.Wait(); err != nil {
		return err
	}
	p.direct.Lock()
	defer p.direct.Unlock()
	if err := p.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// syncPath skips a path that no longer exists: before a file with records loses its name, the file is synced or a newer
// record says that it is gone.
func (p *perFile) syncPath(path string, deadline time.Time) error {
	for {
		switch err := p.openAndSync(path); {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case (errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)) && time.Now().Before(deadline):
			time.Sleep(descriptorRetry)
		default:
			return err
		}
	}
}

func (p *perFile) openAndSync(path string) error {
	info, err := p.fs.Stat(path)
	if err != nil {
		return err
	}
	if info.Dir {
		return p.fs.SyncDir(path)
	}
	f, err := p.fs.OpenFile(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
