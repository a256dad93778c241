package broker

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/storage/salvage"
	"github.com/flotilla-log/flotilla/raftlog"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// LogGap is a range of a log's evicted records that InspectLog could not read.
type LogGap struct {
	FirstOffset int64  `json:"firstOffset"`
	LastOffset  int64  `json:"lastOffset"`
	Reason      string `json:"reason"`
}

// InspectLog is raftlog.Inspect for a replica of a stopped broker, and begins with the entries that were evicted to the
// store. It needs no cluster, and changes nothing. If no store is set, those entries are a gap.
func (c ObjectStoreConfig) InspectLog(
	ctx context.Context, fsys vfs.FS, dir string, opts raftlog.InspectOptions, fn func(raftlog.EntryInfo) error,
) (*raftlog.Report, []LogGap, error) {
	store, closeStore, err := c.open(0)
	if err != nil {
		return nil, nil, err
	}
	defer closeStore()
	report, gaps, err := salvage.Log{FS: fsys, Dir: dir, Store: store}.Inspect(ctx, opts, fn)
	var out []LogGap
	for _, g := range gaps {
		out = append(out, LogGap{FirstOffset: int64(g.From), LastOffset: int64(g.Next) - 1, Reason: g.Reason})
	}
	return report, out, err
}
