// Package maintain keeps the cost of a table bounded: it expires snapshots, merges small data files and manifests, and
// removes the files that no snapshot has.
//
// The three steps depend on each other. Compact leaves the files that it has merged to older snapshots, Expire removes
// those snapshots, and only RemoveOrphans deletes files. So a commit with an unknown outcome loses nothing.
//
// Other programs may write to the same table. Their data files are never rewritten, and their manifests only by Fold.
// Other tables may have the same location, so only files with the table's format.FileTag are deleted.
package maintain

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

// Config has what the maintenance of one table needs.
type Config struct {
	Files format.Files
	Now   func() time.Time
	// Charge is that of edit.Config.
	Charge func(bytes int64)
	// MemoryBytes, FileBytes and KeyFilter are those of datafile.Config.
	MemoryBytes, FileBytes int64
	KeyFilter              bool
	// Pace, if it is not nil, is called after each piece of work, and may block.
	Pace func(context.Context) error
	// Warn, if it is not nil, gets the error of each merge of data files that Compact has skipped.
	Warn func(error)
}

func (c Config) pace(ctx context.Context) error {
	if c.Pace == nil {
		return ctx.Err()
	}
	return c.Pace(ctx)
}
