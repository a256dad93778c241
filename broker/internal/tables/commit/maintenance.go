package commit

import (
	"context"
	"errors"
	"hash/crc32"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/maintain"
)

const (
	// maintenanceMax bounds one task of maintenance, and so the time by which it delays a round.
	maintenanceMax = 5 * time.Minute
	// mergesEndAfter is how long after the last data commit there may be something new to merge. maintain.Compact
	// merges more once a partition has had no new file for an hour.
	mergesEndAfter = 90 * time.Minute
	// foldAfterCommits is the number of commits after which the files of an upsert table are merged at the latest.
	foldAfterCommits = 16
)

// upkeep says which maintenance is due. Its times are those of Config.Now.
type upkeep struct {
	mergeAt, expireAt, orphansAt time.Time
	// merged is set if there was nothing to merge, and nothing will be before the next data commit.
	merged            bool
	commitsSinceMerge int
	// moreToMerge is set if the last merge may have ended at its limits.
	moreToMerge bool
	// commitFailed is set if the last attempt at a data commit has failed.
	commitFailed bool
}

func (c *committer) mayMaintain() bool {
	return c.table != nil && c.pending == nil && c.stopped == "" && !c.suspended
}

// maintain runs one task that is due. The tasks take turns with the rounds.
func (c *committer) maintain(ctx context.Context) {
	if !c.src.Settings.Maintenance {
		c.mergeProblem, c.expiryProblem, c.orphanProblem = problem{}, problem{}, problem{}
		return
	}
	now := c.Now()
	if c.mergeAt.IsZero() {
		c.mergeAt, c.orphansAt = now.Add(c.MaintainEvery), c.nextOrphanTime(now)
	}
	switch {
	case !now.Before(c.orphansAt):
		task := func(ctx context.Context, cfg maintain.Config) error { return c.removeOrphans(ctx, cfg, now) }
		done := c.runTask(ctx, "removing orphan files", &c.orphanProblem, task)
		if done {
			c.orphansAt = c.nextOrphanTime(c.Now())
		}
	case c.expiryDue(now):
		done := len(maintain.Expire(c.table.Metadata, c.src.Settings.SnapshotRetention, now)) == 0
		if !done {
			done = c.runTask(ctx, "expiring snapshots", &c.expiryProblem, c.expire)
		}
		if done {
			c.expireAt = c.Now().Add(c.MaintainEvery)
		}
	case !c.merged && !now.Before(c.mergeAt) || c.foldDue():
		more := false
		done := c.runTask(ctx, "merging files", &c.mergeProblem, func(ctx context.Context, cfg maintain.Config) error {
			base := c.table.Metadata.LastSequenceNumber
			err := c.merge(ctx, cfg)
			more = err == nil && c.mergedMuchSince(base)
			return err
		})
		if done {
			c.mergeAt, c.commitsSinceMerge, c.moreToMerge = c.Now().Add(c.MaintainEvery), 0, more
		}
	}
}

// foldDue reports whether an upsert table must be merged early, since each file and each deleted row slows its commits.
func (c *committer) foldDue() bool {
	head := c.table.Metadata.Current()
	if c.progress.Upsert == nil || head == nil {
		return false
	}
	mostlyDeleted := c.commitsSinceMerge > 0 && maintain.MostlyDeleted(head)
	return c.moreToMerge || c.commitsSinceMerge >= foldAfterCommits || mostlyDeleted
}

// mergedMuchSince reports whether the current snapshot follows a sequence number, and is a merge near its limits.
func (c *committer) mergedMuchSince(sequence int64) bool {
	head := c.table.Metadata.Current()
	return head != nil && head.SequenceNumber > sequence && maintain.NearLimits(head)
}

// folds reports whether the table needs maintain.Fold, which reads all manifests.
func (c *committer) folds() bool {
	head := c.table.Metadata.Current()
	mayHaveDeletes := head != nil && head.Summary["total-delete-files"] != "0"
	return c.progress.Upsert != nil || c.progress.Deletes && mayHaveDeletes
}

// nextOrphanTime returns the next of the times that are a quarter of OrphanAge apart. They depend only on the table, so
// restarts do not postpone them, and tables do not all list their files at once.
func (c *committer) nextOrphanTime(now time.Time) time.Time {
	period := max(c.OrphanAge/4, 1)
	phase := period / 1024 * time.Duration(crc32.ChecksumIEEE([]byte(c.table.Metadata.UUID))%1024)
	return now.Add(-phase).Truncate(period).Add(period + phase)
}

// expiryDue reports whether a table has been idle for so long that all its earlier snapshots can expire. Until then,
// data commits expire them.
func (c *committer) expiryDue(now time.Time) bool {
	m, retention := c.table.Metadata, c.src.Settings.SnapshotRetention
	head := m.Current()
	if head == nil || len(m.Snapshots) == 1 || now.Before(c.expireAt) {
		return false
	}
	idle := now.Sub(time.UnixMilli(head.TimestampMs))
	return idle > max(retention, 2*c.src.Settings.CommitEvery)
}

// runTask runs a task on the current version of the table. It returns false if another table has the worker.
func (c *committer) runTask(ctx context.Context, name string, outcome *problem,
	task func(context.Context, maintain.Config) error,
) bool {
	if c.Budget.Maintaining() {
		return false
	}
	// The table is loaded without the worker, so that an outage of its catalog does not hold up other tables.
	err := c.reload(ctx)
	if err == nil {
		worker := c.Budget.Maintainer()
		if worker == nil {
			return false
		}
		defer worker.Release()
		limited, cancel := context.WithTimeout(ctx, maintenanceMax)
		defer cancel()
		cfg := maintain.Config{Files: worker.Files(c.files), Now: c.Now,
			MemoryBytes: worker.MemoryBytes(), FileBytes: worker.FileBytes(), Pace: worker.Pace,
			Charge: worker.ChargeMemory}
		err = c.Panics.Call(panics.Background, c.src.Topic, func() error { return task(limited, cfg) })
	}
	if ctx.Err() != nil || errors.Is(err, errSuspended) {
		return false
	}
	// A feature that only maintenance cannot handle is no reason to stop the commits.
	if ends(err) && c.noteStop(err) {
		return false
	}
	if errors.Is(err, format.ErrConflict) {
		outcome.conflicts++
		if outcome.conflicts < conflictsMax {
			return true
		}
	}
	if outcome.set(failed(name, err)) {
		c.Logger.Warn("the maintenance of a table has failed", "topic", c.src.Topic, "task", name, "error", err)
	}
	return true
}

// removeOrphans judges the age of files at a time before c.table was loaded. If the process has been frozen since then,
// another committer's files are old by the clock, and missing from c.table.
func (c *committer) removeOrphans(ctx context.Context, cfg maintain.Config, beforeLoad time.Time) error {
	cfg.Now = func() time.Time { return beforeLoad }
	deleted, err := maintain.RemoveOrphans(ctx, cfg, c.table, c.OrphanAge)
	c.Logger.Debug("removed orphan files", "topic", c.src.Topic, "files", deleted)
	return err
}

func (c *committer) expire(ctx context.Context, _ maintain.Config) error {
	return c.alter(ctx, func(m *format.Metadata) []format.Update {
		return maintain.Expire(m, c.src.Settings.SnapshotRetention, c.Now())
	})
}

func (c *committer) merge(ctx context.Context, cfg maintain.Config) error {
	began := c.Now()
	cfg.Warn = func(err error) { c.Logger.Warn("some files cannot be merged", "topic", c.src.Topic, "error", err) }
	compact := maintain.Compact
	if c.folds() {
		compact, cfg.KeyFilter = maintain.Fold, c.progress.Upsert != nil
	}
	snapshot, err := compact(ctx, cfg, c.table.Metadata)
	if err != nil {
		return err
	}
	if snapshot == nil {
		c.merged = began.Sub(time.UnixMilli(c.progress.CommittedMs)) > mergesEndAfter
		return nil
	}
	if _, err := c.confirmBase(ctx, c.table.Metadata); err != nil {
		return err
	}
	return c.commit(ctx, format.AddSnapshot(*snapshot), began)
}
