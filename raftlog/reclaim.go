package raftlog

import (
	"time"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

const (
	// reclaimStep is how many bytes of a replaced segment are freed at a time.
	reclaimStep = 2 << 20
	// reclaimPause is between two steps, unless the next segment needs the space.
	reclaimPause = 20 * time.Millisecond
)

// reclaim frees the blocks of a segment's old file step by step, and closes it. The file has lost its name durably.
//
// A file system that discards freed blocks keeps the disk busy for tens of milliseconds when a whole segment goes, and
// the syncs of all partitions wait meanwhile. RocksDB's delete scheduler has the same reason. A file that somebody
// still reads, or that a backup has a link to, stays as it is.
func (l *Log) reclaim(old vfs.File) {
	defer old.Close()
	size, err := old.Size()
	if err != nil || !old.Orphaned() {
		return
	}
	for freed := int64(reclaimStep); freed < size && !l.closing.Load(); freed += reclaimStep {
		if old.Truncate(size-freed) != nil {
			return // Close frees the rest
		}
		if freed > l.rewritten.Load() {
			time.Sleep(reclaimPause)
		}
	}
}
