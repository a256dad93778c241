package commit

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/maintain"
)

// conflictsMax is the number of conflicts after which a round counts as failed.
const conflictsMax = 3

// pending is converted, but not known to be committed. The files have exactly the rows between base and to.
type pending struct {
	// tableUUID and base, which is the value of ProgressProperty, identify the versions that the files continue.
	tableUUID, base string
	to              progress
	files           []format.DataFile
	gaps            []gap
	advanced        bool
	// began is earlier than the writing of any of the files.
	began time.Time
	// incomplete is the first failure that has kept a partition from its end.
	incomplete error
	upserts
}

func (c *committer) newPending() *pending {
	m := c.table.Metadata
	return &pending{tableUUID: m.UUID, base: m.Properties[ProgressProperty], to: c.progress.continuedBy(&c.src),
		began: c.Now()}
}

// accept adds a range that begins at the pending position.
func (p *pending) accept(r *convert.Range) {
	p.incomplete = cmp.Or(p.incomplete, problemOf(r))
	p.advanced = p.advanced || r.To.Next > r.First
	p.to.Positions[r.Partition] = position(r.To)
	p.to.Rows += r.Rows
	p.to.ErrorRows += r.ErrorRows
	p.to.Missed += r.Missed
	if r.LastError != "" {
		p.to.LastError = convert.Text(errors.New(r.LastError))
	}
	if r.Missed > 0 {
		p.gaps = append(p.gaps, gap{Partition: r.Partition, From: r.First, To: r.MissedTo})
	}
}

// reviewPending forgets pending files that must not be committed to c.table. It reports whether the reason is a commit
// that has succeeded meanwhile: an earlier request with these files, or that of another committer.
func (c *committer) reviewPending() (superseded bool) {
	p, m := c.pending, c.table.Metadata
	switch {
	case p == nil:
	case p.tableUUID != m.UUID || p.base != m.Properties[ProgressProperty]:
		c.noteCommit()
		return true
	case c.tooOld(p.began):
		c.Logger.Warn("converting again, since files have waited too long for their commit", "topic", c.src.Topic)
		c.pending = nil
	}
	return false
}

func (c *committer) noteCommit() {
	c.pending, c.committed, c.merged = nil, time.Now(), false
	c.commitsSinceMerge++
}

// commitPending makes the round's data commit. After a failure, the files stay pending.
func (c *committer) commitPending(ctx context.Context) (err error) {
	// Another program may have committed during the round. Only an append is cheap to write again.
	c.stale = c.stale || c.progress.Upsert != nil
	for range conflictsMax {
		if c.stale {
			if err := c.reload(ctx); err != nil {
				return err
			}
		}
		if c.reviewPending() {
			return nil
		}
		if c.pending == nil {
			return failed("committing", errTooOld)
		}
		err = c.commitOnce(ctx, c.pending)
		if !errors.Is(err, format.ErrConflict) {
			break
		}
	}
	return err
}

func (c *committer) commitOnce(ctx context.Context, p *pending) error {
	snapshot, to, err := c.writePending(ctx, p)
	if err != nil {
		c.stale = true // Another program may have expired the base.
		return err
	}
	latest, err := c.confirmBase(ctx, c.table.Metadata)
	if err != nil {
		return err
	}
	if err := c.adopt(latest); err != nil {
		return err
	}
	m := latest.Metadata
	to.CommittedMs = snapshot.TimestampMs
	if len(p.files) > 0 || snapshot.Summary["operation"] != "append" {
		to.Sequence = snapshot.SequenceNumber
	}
	properties := map[string]string{ProgressProperty: to.encode()}
	if len(p.gaps) > 0 {
		properties[GapsProperty] = appendGaps(m.Properties[GapsProperty], p.gaps)
	}
	updates := append(format.AddSnapshot(snapshot), format.SetProperties(properties))
	// A catalog may refuse the expiry, so the attempt after a failure has none.
	if c.src.Settings.Maintenance && !c.commitFailed {
		updates = append(updates, maintain.Expire(m, c.src.Settings.SnapshotRetention, c.Now())...)
	}
	err = c.commit(ctx, updates, p.began)
	c.commitFailed = err != nil
	if err != nil {
		return failed("committing", err)
	}
	for _, g := range p.gaps {
		c.Logger.Warn("records were deleted before the table had them", "topic", c.src.Topic,
			"partition", g.Partition, "from", g.From, "to", g.To)
	}
	c.noteCommit()
	return nil
}
