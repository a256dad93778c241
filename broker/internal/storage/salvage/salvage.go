// Package salvage reads the log of a stopped replica together with its tiered objects, without a cluster.
package salvage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// Gap is a range of evicted records that could not be read. It ends before Next.
type Gap struct {
	From, Next record.Offset
	Reason     string
}

// Log is a replica's directory, and the store with its objects. Store is nil if there is none.
type Log struct {
	FS    vfs.FS
	Dir   string
	Store objectstore.Store
}

// Inspect is raftlog.Inspect for both tiers: fn gets the evicted entries first, and the report counts them. A missing
// or corrupt object is a gap, and the inspection goes on after it.
func (l Log) Inspect(
	ctx context.Context, opts raftlog.InspectOptions, fn func(raftlog.EntryInfo) error,
) (*raftlog.Report, []Gap, error) {
	local, err := raftlog.Inspect(l.FS, l.Dir, raftlog.InspectOptions{}, nil)
	if err != nil {
		return nil, nil, err
	}
	r := &reader{ctx: ctx, store: l.Store, opts: opts, fn: fn, local: local}
	catalog, err := l.catalog(local)
	switch {
	case errors.Is(err, errNoCatalog):
		r.addGap(0, local.FirstOffset, err.Error())
	case err != nil:
		return nil, nil, err
	case catalog != nil:
		if err := r.readEvicted(catalog); err != nil {
			return nil, nil, err
		}
	}
	report, err := raftlog.Inspect(l.FS, l.Dir, opts, fn)
	if err != nil {
		return nil, nil, err
	}
	r.addTo(report)
	return report, r.gaps, nil
}

var errNoCatalog = errors.New("no checkpoint can be read that tells whether they were deleted or evicted")

// catalog returns the catalog at the end of the log, or nil if all records are local.
func (l Log) catalog(local *raftlog.Report) (*partition.RemoteCatalog, error) {
	if local.FirstOffset == 0 {
		return nil, nil
	}
	for _, checkpoint := range slices.Backward(local.Checkpoints) {
		c, err := l.readCatalog(checkpoint.File)
		if err != nil {
			continue
		}
		if c.LogStart() >= local.FirstOffset {
			return nil, nil
		}
		_, err = raftlog.Inspect(l.FS, l.Dir, raftlog.InspectOptions{From: checkpoint.Index + 1},
			func(e raftlog.EntryInfo) error {
				if e.Kind != raftlog.KindCommand {
					return nil
				}
				return c.Replay(e.Data, e.Term, local.NextOffset)
			})
		if err != nil || !c.Used() || c.LogStart() >= local.FirstOffset {
			return nil, err
		}
		return c, nil
	}
	return nil, errNoCatalog
}

func (l Log) readCatalog(path string) (*partition.RemoteCatalog, error) {
	f, err := l.FS.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	checkpoint, err := raftlog.ReadCheckpoint(io.NewSectionReader(f, 0, size))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return partition.ReadRemoteCatalog(checkpoint.State)
}
