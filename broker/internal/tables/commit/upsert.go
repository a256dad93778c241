package commit

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/columns"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/upsert"
)

const (
	// changesMax is the number of rows and removals at which a round of an upsert table asks for no more.
	changesMax = 16_000_000
	// upsertFilesMax is the number of files beyond which commits wait for maintenance, which can read more.
	upsertFilesMax = edit.FilesMax / 2
	// searchTurn is the time after which a commit lets other tables have its worker.
	searchTurn = 10 * time.Second
	// upsertStepMax bounds one turn of a search, the deletes of one file, and the writing of the snapshot.
	upsertStepMax = 30 * time.Minute
)

// upserts is what is pending for an upsert table besides its data files.
type upserts struct {
	removals  []format.DataFile
	truncated map[int32]int64
	changes   int64
	// search begins with the first attempt to commit. Later attempts continue it.
	search *upsert.Search
}

// acceptUpserts adds the parts of a result that only an upsert table has.
func (p *pending) acceptUpserts(result *convert.Result) {
	u := p.to.Upsert
	if u == nil {
		return
	}
	p.removals = append(p.removals, result.Removals...)
	if len(result.Files)+len(result.Removals) > 0 {
		u.acceptKeys(result)
	}
	u.addKeySchemas(result.KeySchemas, result.UnknownKeyIDs)
	for _, r := range result.Ranges {
		p.changes += r.Rows + r.Removals
		u.Unreadable = u.Unreadable || r.Unreadable
		recovered := r.To.Next-r.First >= math.MaxInt32 // A recovery skips offsets, in batches of this size.
		if u.CaughtUp && r.Sparse && !recovered {
			u.Compacted = true
		}
		if r.TruncatedTo == 0 {
			continue
		}
		if p.truncated == nil {
			p.truncated = map[int32]int64{}
		}
		p.truncated[r.Partition] = int64(r.TruncatedTo)
		u.PartlyTruncated = u.PartlyTruncated || len(p.to.Positions) > 1
	}
}

// validateUpserts checks that a result is for the table's kind, and that its files have the removals of its ranges.
func validateUpserts(req *convert.Request, result *convert.Result) error {
	if req.Upsert != result.Upsert {
		return errors.New("the broker does not support iceberg.upsert: upgrade it")
	}
	var removals int64
	for _, r := range result.Ranges {
		if r.Removals < 0 || r.TruncatedTo < 0 || r.TruncatedTo > r.To.Next {
			return fmt.Errorf("the result has an impossible range of partition %d", r.Partition)
		}
		removals += r.Removals
	}
	for _, file := range result.Removals {
		removals -= file.Rows
	}
	if removals != 0 {
		return errors.New("the result's files do not have the removals of its ranges")
	}
	return nil
}

// lagging reports whether the pending changes may lack records that were stable when their round began.
func (c *committer) lagging(p *pending) bool {
	return !p.advanced || c.behind || p.incomplete != nil || len(c.calls.open) > 0
}

// writePending returns a child of the current snapshot with the pending changes, and the progress that goes with it.
func (c *committer) writePending(ctx context.Context, p *pending) (format.Snapshot, progress, error) {
	if p.to.Upsert != nil && !c.lagging(p) {
		p.to.Upsert.CaughtUp = true
	}
	if p.to.Upsert != nil && p.search == nil {
		p.to.Upsert.Keys.useColumn(columns.KeyID(c.table.Metadata.Schema()))
	}
	c.rememberKeys(&p.to)
	if p.changes == 0 && len(p.truncated) == 0 {
		snapshot, err := c.writeSnapshot(ctx, c.files, c.table.Metadata, p.files)
		return snapshot, p.to, err
	}
	to := p.to
	to.Upsert = new(*p.to.Upsert)
	for {
		snapshot, err := c.upsertTurn(ctx, p, to.Upsert)
		if errors.Is(err, edit.ErrTooManyFiles) {
			// Maintenance runs only while nothing is pending.
			c.pending, c.mergeAt, c.merged = nil, c.Now(), false
		}
		if err != nil {
			return format.Snapshot{}, to, failed("deleting replaced rows", err)
		}
		if snapshot != nil {
			return *snapshot, to, nil
		}
	}
}

// upsertTurn continues the search. If that ends, it writes the snapshot and updates u. Otherwise it returns nil.
func (c *committer) upsertTurn(ctx context.Context, p *pending, u *upsertProgress) (*format.Snapshot, error) {
	worker, err := c.Budget.Converter(ctx)
	if err != nil {
		return nil, err
	}
	defer worker.Release()
	searching, cancel := context.WithTimeout(ctx, upsertStepMax)
	defer cancel()
	m := c.table.Metadata
	cfg := datafile.Config{Files: worker.Files(c.files), Schema: m.Schema(), TableUUID: m.UUID, KeyFilter: true,
		MemoryBytes: worker.MemoryBytes(), FileBytes: worker.FileBytes(), Pace: worker.Pace}
	e, err := p.edit(searching, cfg, m, worker)
	if err != nil {
		return nil, err
	}
	earlier := p.search.MemoryBytes()
	worker.ChargeMemory(earlier)
	done, err := p.search.Run(searching, cfg, e.Files(), searchTurn)
	worker.ChargeMemory(p.search.MemoryBytes() - earlier)
	if !done {
		return nil, err
	}
	deleted, err := p.deleteRows(ctx, e, worker)
	if err != nil {
		return nil, err
	}
	u.Deleted += deleted
	if u.Conflict == nil {
		u.Conflict = p.search.Conflict()
	}
	ctx, cancel = context.WithTimeout(ctx, upsertStepMax)
	defer cancel()
	if err := c.keepRemovals(ctx, cfg, p, u); err != nil {
		return nil, err
	}
	// Other programs look for conflicts with their own changes only in snapshots that are no appends.
	operation := "append"
	if deleted > 0 {
		operation = "overwrite"
	}
	snapshot, err := e.Finish(ctx, operation, time.UnixMilli(m.NextTimestampMs(c.Now())))
	return &snapshot, err
}

// deleteRows deletes the rows that the search has found, and returns their number. It has no limit of time as a whole,
// because the next attempt would begin with the first file again.
func (p *pending) deleteRows(ctx context.Context, e *edit.Editor, worker *convert.Worker) (total int64, _ error) {
	began := time.Now()
	for _, f := range e.Files() {
		if time.Since(began) > searchTurn {
			if err := worker.Yield(ctx); err != nil {
				return 0, err
			}
			began = time.Now()
		}
		limited, cancel := context.WithTimeout(ctx, upsertStepMax)
		deleted, err := p.search.Delete(limited, e, f)
		cancel()
		if err != nil {
			return 0, err
		}
		total += deleted
	}
	return total, nil
}

// edit begins a child of the current snapshot with the pending files, and the search if there is none yet.
func (p *pending) edit(ctx context.Context, cfg datafile.Config, m *format.Metadata, worker *convert.Worker,
) (*edit.Editor, error) {
	e, err := edit.Open(ctx, edit.Config{Files: cfg.Files, Pace: cfg.Pace, Charge: worker.ChargeMemory,
		KeyIDs: p.to.Upsert.Keys.comparison() == upsert.ByID}, m)
	if err != nil {
		return nil, err
	}
	if e.FileCount() > upsertFilesMax {
		return nil, fmt.Errorf("%w: commits wait until maintenance has left at most %d of %d", edit.ErrTooManyFiles,
			upsertFilesMax, e.FileCount())
	}
	for _, f := range p.files {
		e.Add(f)
	}
	if p.search != nil {
		return e, nil
	}
	ids, err := datafile.FindRecordColumns(m.Schema())
	if err != nil {
		return nil, err
	}
	changes := upsert.Changes{Files: p.files, Removals: p.removals, Truncated: p.truncated,
		Comparison:      p.to.Upsert.Keys.comparison(),
		EarlierRemovals: p.to.Upsert.removalFiles(cfg.Files.Location()), Aliases: p.to.Upsert.aliases()}
	p.search = upsert.NewSearch(changes, ids, cfg.MemoryBytes)
	return e, nil
}
