package replicas

import (
	"encoding/json"
	"errors"
	"io"
	"path/filepath"
	"time"

	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// scrubPositionBytesMax bounds what is read of the file.
const scrubPositionBytesMax = 4 << 10

// scrubPosition is what the scrub keeps over a restart, as JSON. Without the file it starts over. A pass takes the
// replicas in the order of their groups.
type scrubPosition struct {
	// Since is when the last pass ended, or when the broker first started if none has.
	Since     time.Time `json:"since"`
	Completed time.Time `json:"completed,omitzero"`
	// Group is the replica that the pass has reached, and 0 between passes. Its segments up to Index are checked.
	Group transport.GroupID `json:"group"`
	Index raftlog.Index     `json:"index"`
	// Bytes were checked up to there.
	Bytes int64 `json:"bytes"`
}

// readScrubPosition returns the position of a new broker together with any error.
func readScrubPosition(fsys vfs.FS, path string, now time.Time) (scrubPosition, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return scrubPosition{Since: now}, err
	}
	defer f.Close()
	var p scrubPosition
	if err := json.NewDecoder(io.NewSectionReader(f, 0, scrubPositionBytesMax)).Decode(&p); err != nil {
		return scrubPosition{Since: now}, err
	}
	if p.Since.IsZero() || p.Since.After(now) { // the clock was wrong
		p.Since = now
	}
	return p, nil
}

// write replaces the file in one step.
func (p scrubPosition) write(fsys vfs.FS, path string) error {
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	f, err := fsys.Create(path + ".tmp")
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := fsys.Rename(path+".tmp", path); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}

// pause is how long a broker that has just started waits before it scrubs. Restarts do not put a pass off again and
// again, but each leaves the disk to the recovery for a minute.
func (p scrubPosition) pause(every time.Duration, now time.Time) time.Duration {
	if p.Since.IsZero() { // no position is kept
		return every
	}
	return min(max(every-now.Sub(p.Since), time.Minute), every)
}
