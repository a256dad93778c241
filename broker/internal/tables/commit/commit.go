// Package commit keeps the Iceberg table of a topic up to date.
//
// # The problem
//
// Each committed record must become exactly one row, although leaders and committers die at any moment, two committers
// may run at once, a catalog's answer may be lost, a request may land long after its sender has given up, other
// programs change the table, and a restore or a recovery may put another log in the place of the one that the table has
// read.
//
// # The steps
//
// The committer pulls, and leaders keep no state. Once in each commit interval, unless the topic is idle, it runs a
// round:
//
//  1. Load the table, and check that it is this topic's. Create it, or take it over from another cluster (table.go).
//  2. Ask each broker to convert the partitions that it leads, from the table's positions on. Repeat while there is
//     more. The files and the positions after them are pending (gather.go). If a broker is slow to answer, the round
//     goes on without its partitions, and a later one takes the answer (calls.go).
//  3. If a record needs new columns, commit the schema and then the partition spec, and go on with step 2. So files
//     have only field IDs that the catalog has confirmed, and stay valid whatever becomes of the round (evolve.go).
//  4. Add the pending files and set the new positions, in one commit (pending.go). In an upsert table, that commit also
//     deletes the rows that the new records supersede (upsert.go, and package upsert).
//  5. Publish the positions that the catalog has confirmed. Retention and compaction follow them (publish.go).
//
// Maintenance runs between rounds (maintenance.go), and so does the reconversion of error rows (reconvert.go).
//
// # Invariants
//
//  1. Each committed record is exactly one row. Leaders read only below the last stable offset, and skip aborted
//     records and markers. A record that cannot be decoded is a row with an error.
//  2. The table alone says how far it is. A property has the cluster ID, the topic ID and each partition's position,
//     and changes in the commit that adds the files. Snapshot summaries would not survive other programs' maintenance.
//  3. A result is accepted only if each of its ranges begins at the pending position, and pending files are committed
//     only to a version of the table that has the positions at which they begin. Every commit that changes the property
//     adds a snapshot and requires the previous one. So of two commits from the same positions, at most one succeeds.
//  4. The committer deletes nothing after a conflict or an unknown outcome. It loads the table and compares the
//     positions. If they are the same, it commits the same files again, and 3 fences either that request or the earlier
//     one. Otherwise it forgets the files.
//  5. Retention and compaction wait for the table, since the published offsets are never ahead of it. If records are
//     gone anyway, the table records the gap and goes on.
//  6. The table stops, with a reason, if it belongs to another topic, if a log lacks a position (see package convert),
//     or if another program has dropped it or rolled it back. Cluster.Source is asked just before each commit, so
//     fenced clusters and unpromoted mirrors do not commit.
//  7. An outage of the registry, the catalog, the store or a broker is retried, and makes no error rows. No producer
//     waits for the committer. While files are pending for a failed commit, no conversion begins.
//  8. Maintenance changes no row and no position, and its failure stops no commit. It deletes a file only if it has
//     the table's tag, and only at OrphanAge. No commit is sent with a file that is older than a quarter of that.
//  9. In an upsert table, 1 holds only for the latest record of each key in each partition, unless it deletes the key.
//     It holds in every snapshot, because each attempt to commit writes its deletes for the snapshot that it requires.
//     Once such a row may not be the latest of its key, the property says why (upsertprogress.go).
//  10. A table keeps its kind. The property of an upsert table has a version at which older committers stop, and a
//     result counts only if its broker confirms the kind.
package commit

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
)

const (
	// pollEvery is how often a waiting committer looks for changed settings.
	pollEvery = 2 * time.Second
	// After a failure, the committer waits backoffMin, and then twice as long each time.
	backoffMin, backoffMax = time.Second, 30 * time.Second
	// requestMax bounds one request to the cluster or the catalog, and the writing of one snapshot.
	requestMax = time.Minute
	// idleMax bounds the check for idleness, which asks every leader. Without an answer, the round runs.
	idleMax = 2 * time.Second
	// workMin is the least time for which a round converts a backlog.
	workMin = 3 * time.Second
)

// committer belongs to the goroutine of Run. Only its calls to brokers run on others, and Run waits for them.
type committer struct {
	Config
	src   Source
	calls calls
	tableState
	schedule
	report
}

// tableState is what the committer knows of one table.
type tableState struct {
	// table is the last version that the catalog has confirmed as this topic's, or nil. progress is its property.
	table    *format.Table
	progress progress
	files    format.Files
	// stale is set if the catalog may have a later version that this committer has written.
	stale   bool
	pending *pending
	refusals
	refusedSpecs []refusedSpec
	upkeep
	reconversion reconversion
	audit        audit
	unstoredKeys keyProgress
}

// schedule says when the next round is due. Its times are those of the monotonic clock.
type schedule struct {
	// checked is when the last round or check for idleness began, and committed when the last data commit ended.
	checked, committed time.Time
	// lead is how long the last round has spread its conversion. The next begins that much before its commit is due.
	lead time.Duration
	// settled is set after a round without a failure. Only then may rounds be left out.
	settled bool
	// behind is set if the last round has left a backlog.
	behind  bool
	backoff time.Duration
	retryAt time.Time
}

// Run keeps a table up to date until ctx ends. Two committers of one table are safe, and only waste work.
func Run(ctx context.Context, cfg Config) {
	c := newCommitter(cfg)
	defer c.calls.running.Wait()
	defer c.calls.abandonAll()
	for ctx.Err() == nil {
		c.pause(ctx, c.step(ctx))
	}
}

func newCommitter(cfg Config) *committer {
	cfg.OrphanAge = cmp.Or(cfg.OrphanAge, 24*time.Hour)
	cfg.MaintainEvery = cmp.Or(cfg.MaintainEvery, 10*time.Minute)
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	c := &committer{Config: cfg, report: report{suspended: true}}
	c.calls.unresponsive, c.calls.answered = map[int32]error{}, make(chan struct{}, 1)
	return c
}

// step does what is due, and returns how long to wait.
func (c *committer) step(ctx context.Context) time.Duration {
	if c.poll(ctx) != nil {
		return pollEvery
	}
	// A stop is published before anything else happens, since its cause may be invisible later.
	if c.stopped == "" && !time.Now().Before(c.due()) {
		c.attempt(ctx)
	}
	if c.mayMaintain() {
		c.publish(ctx)
		c.maintain(ctx)
	}
	c.auditKeys(ctx)
	more := c.reconvert(ctx)
	c.publish(ctx)
	if c.stopped != "" || c.suspended {
		return pollEvery
	}
	if more {
		return 0
	}
	return min(time.Until(c.due()), pollEvery)
}

// errSuspended means that nothing may be committed now. The cluster knows why, so it is no problem to publish.
var errSuspended = errors.New("the table is suspended")

// poll sends no request for a table that runs, so that idle tables cost the cluster nothing. Whatever changes the table
// or deletes files calls refresh.
func (c *committer) poll(ctx context.Context) error {
	src, err := c.Cluster.LocalSource()
	if err == nil && c.suspended {
		return c.refresh(ctx)
	}
	return c.follow(src, err)
}

// refresh asks for the current Source.
func (c *committer) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	return c.follow(c.Cluster.Source(ctx))
}

func (c *committer) follow(src Source, err error) error {
	c.suspended = err != nil
	if err != nil {
		c.Logger.Debug("the table is waiting", "topic", c.src.Topic, "reason", err)
		// A recovery may be losing the records of the pending files. A resumed table is checked at once.
		c.settled = c.settled && c.pending == nil && len(c.calls.open) == 0
		c.pending, c.backoff, c.retryAt = nil, 0, time.Time{}
		c.calls.abandonAll()
		return errSuspended
	}
	old := c.src
	c.src = src
	replaced := old.ClusterID != src.ClusterID || old.TopicID != src.TopicID
	dropped := old.TableUUID != "" && old.TableUUID != src.TableUUID
	if old.Topic != "" && (replaced || dropped) {
		c.tableState, c.schedule, c.report = tableState{}, schedule{}, report{suspended: true}
		c.calls.abandonAll()
		return errSuspended
	}
	return nil
}

// workMax is the time for which a round converts. It leaves pending files time to be committed.
func (c *committer) workMax() time.Duration {
	return min(max(c.src.Settings.CommitEvery, workMin), c.OrphanAge/8)
}

// commitDue is the earliest time of the next data commit.
func (c *committer) commitDue() time.Time { return c.committed.Add(c.src.Settings.CommitEvery) }

// due returns the time of the next round. With a backlog, that begins early and ends when its commit is due.
func (c *committer) due() time.Time {
	due := c.commitDue()
	switch {
	case c.pending != nil:
	case c.behind || slices.ContainsFunc(c.calls.open, (*call).hasBacklog):
		due = due.Add(-c.workMax())
	case c.settled && !slices.ContainsFunc(c.calls.open, (*call).ended):
		due = later(due, c.checked.Add(c.src.Settings.CommitEvery)).Add(-c.lead)
	}
	return later(due, c.retryAt)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// attempt runs a round unless the topic is idle, and schedules the next one.
func (c *committer) attempt(ctx context.Context) {
	c.checked = time.Now()
	quiet := c.settled && c.pending == nil && len(c.calls.open) == 0
	if quiet && c.idle(ctx) {
		c.behind, c.lead = false, 0
		return
	}
	err := c.Panics.Call(panics.Background, c.src.Topic, func() error { return c.round(ctx) })
	c.settled = err == nil
	if ctx.Err() != nil || errors.Is(err, errSuspended) {
		return
	}
	c.note(err)
	if err == nil {
		c.backoff = 0
		return
	}
	c.backoff = min(max(2*c.backoff, backoffMin), backoffMax)
	wait := c.backoff
	if errors.Is(err, errPartial) { // The other partitions keep their interval.
		wait = min(wait, c.src.Settings.CommitEvery)
	}
	c.retryAt = time.Now().Add(wait)
}

func (c *committer) idle(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, idleMax)
	defer cancel()
	return c.Cluster.Idle(ctx, c.progress.next(len(c.src.Leaders)))
}

// round takes the table through the steps of the package's comment.
func (c *committer) round(ctx context.Context) error {
	if err := c.open(ctx); err != nil {
		return err
	}
	if c.reviewPending() {
		return nil
	}
	if c.pending == nil {
		c.publish(ctx)
		if err := c.gather(ctx); err != nil {
			return err
		}
	}
	incomplete := c.pending.incomplete
	if !c.pending.advanced {
		c.pending, c.behind = nil, false
		return incomplete
	}
	if time.Now().Before(c.commitDue()) {
		return incomplete
	}
	return cmp.Or(c.commitPending(ctx), incomplete)
}

// commit sends updates that require c.table, and adopts the version that the catalog returns. If the updates add files,
// written is when the first of them was begun.
func (c *committer) commit(ctx context.Context, updates []format.Update, written time.Time) error {
	table, err := c.send(ctx, c.table, updates, written)
	if err != nil {
		return err
	}
	return c.adopt(table)
}

// errTooOld means that files must not be committed, since the removal of orphans could overtake the request.
var errTooOld = errors.New("the files have waited too long for their commit, and will be written again")

func (c *committer) send(ctx context.Context, base *format.Table, updates []format.Update, written time.Time,
) (*format.Table, error) {
	if err := c.refresh(ctx); err != nil {
		return nil, err
	}
	if !written.IsZero() && c.tooOld(written) {
		return nil, errTooOld
	}
	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	c.stale = true
	return c.Catalog.Commit(ctx, format.NewCommit(base.Metadata, updates))
}

// tooOld compares wall-clock times, as the removal of orphans does. The monotonic clock stops in a suspended machine.
func (c *committer) tooOld(written time.Time) bool {
	return c.Now().Round(0).Sub(written) > c.OrphanAge/4
}
