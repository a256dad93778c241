package commit

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/reconvert"
)

// reconvertFailuresMax is the number of failed turns in a row, about ten minutes, at which a reconversion ends.
const reconvertFailuresMax = 25

// Reconversion is how far the request of Source.Reconversion is. See state.Reconversion.
type Reconversion struct {
	ID                 string
	Finished           bool
	Converted, Failed  int64
	LastError, Problem string
}

// reconverted is the part of ProgressProperty that reconversions write.
type reconverted struct {
	// Total is what all of them have subtracted from the error rows.
	Total int64 `json:"total"`
	// Rows counts the error rows that the request with the ID has replaced.
	ID   string `json:"id"`
	Rows int64  `json:"rows"`
}

// subtractErrorRows lowers the error rows to left, after a request has replaced some.
func (p *progress) subtractErrorRows(id string, replaced, left int64) {
	left = min(max(left, 0), p.ErrorRows)
	if p.Reconverted.ID == id {
		replaced += p.Reconverted.Rows
	}
	p.Reconverted = reconverted{Total: p.Reconverted.Total + p.ErrorRows - left, ID: id, Rows: replaced}
	p.ErrorRows, p.Deletes = left, true
	if left == 0 {
		p.LastError = ""
	}
}

// reconversion is the committer's work on one request. Package reconvert has the design.
type reconversion struct {
	id string
	// earlier are the calls that were under way at the request. Their error rows must be in the table first.
	earlier  []*call
	pass     *reconvert.Pass
	finished bool

	problem  problem
	failures int
	retryAt  time.Time
}

// reconvert takes one turn if a reconversion is due. It reports whether the next one can follow at once.
func (c *committer) reconvert(ctx context.Context) (more bool) {
	r := &c.reconversion
	if r.id != c.src.Reconversion {
		*r = reconversion{id: c.src.Reconversion, earlier: slices.Clone(c.calls.open)}
	}
	r.earlier = slices.DeleteFunc(r.earlier, func(k *call) bool { return !slices.Contains(c.calls.open, k) })
	waits := len(r.earlier) > 0 || time.Now().Before(r.retryAt) || !c.mayMaintain() || c.auditNeeded()
	if r.id == "" || r.finished || waits {
		return false
	}
	err := c.Panics.Call(panics.Background, c.src.Topic, func() error { return c.reconvertTurn(ctx) })
	switch {
	case ctx.Err() != nil:
	case ends(err):
		c.noteStop(err)
	case err != nil:
		c.noteReconvertFailure(err)
	default:
		r.failures, r.problem = 0, problem{}
	}
	if r.finished {
		outcome := c.describeReconversion()
		c.Logger.Info("converted error rows again", "topic", c.src.Topic, "converted", outcome.Converted,
			"failed", outcome.Failed, "problem", outcome.Problem)
	}
	return err == nil && !r.finished
}

func (c *committer) noteReconvertFailure(err error) {
	r := &c.reconversion
	r.retryAt = time.Now().Add(min(backoffMin<<r.failures, backoffMax))
	r.failures++
	r.finished = r.failures == reconvertFailuresMax || errors.Is(err, reconvert.ErrEqualityDeletes)
	if r.finished {
		r.problem = problem{}
	}
	isNew := r.problem.set(err)
	if isNew {
		c.Logger.Warn("converting error rows again has failed", "topic", c.src.Topic, "error", err)
	}
}

func (c *committer) reconvertTurn(ctx context.Context) error {
	if err := c.reload(ctx); err != nil {
		return err
	}
	r, u, began := &c.reconversion, c.progress.Upsert, c.Now()
	if r.pass == nil {
		r.pass = &reconvert.Pass{Below: c.progress.next(0), Surveying: u != nil}
	}
	if u != nil {
		r.pass.AddKeySchemas(u.KeySchemas)
	}
	turn, updates, err := c.writeTurn(ctx)
	if err == nil && len(updates) > 0 {
		err = c.commitTurn(ctx, updates, began)
	}
	if err != nil {
		return err
	}
	*r.pass = turn.Pass
	switch {
	case turn.Done && r.pass.Surveying:
		return c.endSurvey(ctx)
	case turn.Done || turn.Problem != nil || r.pass.Surveying:
		r.finished = turn.Done
		return turn.Problem
	}
	evolved, err := c.evolve(ctx, turn.Result.Needs)
	if err == nil && !evolved && len(turn.Result.Needs) > 0 {
		return errors.New("the table's schema does not change as a record needs")
	}
	return err
}

// writeTurn returns no updates if the turn has changed no row, total or warning.
func (c *committer) writeTurn(ctx context.Context) (*reconvert.Turn, []format.Update, error) {
	worker, err := c.Budget.Converter(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer worker.Release()
	ctx, cancel := context.WithTimeout(ctx, maintenanceMax)
	defer cancel()
	cfg, err := c.turnConfig(ctx, worker)
	if err != nil {
		return nil, nil, err
	}
	turn, err := c.reconversion.pass.Run(ctx, cfg)
	if err != nil {
		return nil, nil, err
	}
	to, operation := c.progressAfter(turn), "overwrite"
	sameDoubt := to.Upsert == nil || to.Upsert.keyDoubt() == c.progress.Upsert.keyDoubt()
	if turn.Converted == 0 && to.ErrorRows == c.progress.ErrorRows && sameDoubt {
		return turn, nil, nil
	}
	if turn.Converted == 0 {
		operation = "append" // Invariant 3 needs a snapshot.
	}
	snapshot, err := cfg.Editor.Finish(ctx, operation, time.UnixMilli(c.table.Metadata.NextTimestampMs(c.Now())))
	if err != nil {
		return nil, nil, err
	}
	to.Sequence, to.CommittedMs = snapshot.SequenceNumber, snapshot.TimestampMs
	c.rememberKeys(&to)
	properties := format.SetProperties(map[string]string{ProgressProperty: to.encode()})
	return turn, append(format.AddSnapshot(snapshot), properties), nil
}

// turnConfig gives half of the worker's memory to the new files, and leaves the rest for reading.
func (c *committer) turnConfig(ctx context.Context, worker *convert.Worker) (cfg reconvert.Config, err error) {
	m := c.table.Metadata
	cfg.Limit = min(c.workMax(), convert.CallMax)
	cfg.Read = datafile.Config{Files: worker.Files(c.files), Schema: schemaForRows(m), Spec: m.Spec(), TableUUID: m.UUID,
		MemoryBytes: worker.MemoryBytes() / 2, FileBytes: worker.FileBytes(), Pace: worker.Pace}
	cfg.Editor, err = edit.Open(ctx, edit.Config{Files: cfg.Read.Files, Pace: worker.Pace,
		Charge: worker.ChargeMemory}, m)
	if err != nil {
		return cfg, err
	}
	if c.progress.Upsert != nil {
		u := *c.progress.Upsert
		u.addSurvey(c.reconversion.pass)
		cfg.Uncompared = u.uncompared()
	}
	req := convert.Request{Schema: cfg.Read.Schema, Refused: c.refusedFor(m), Upsert: c.progress.Upsert != nil}
	c.describeTopic(&req)
	cfg.Rows, err = convert.NewReconverter(ctx, convert.Config{Schemas: c.Schemas, Budget: c.Budget, Panics: c.Panics},
		&req, worker, cfg.Read)
	return cfg, err
}

// progressAfter also subtracts, after the last turn, the error rows that later records or other programs have deleted.
func (c *committer) progressAfter(turn *reconvert.Turn) progress {
	to := c.progress.continuedBy(&c.src)
	left := to.ErrorRows - turn.Converted
	if turn.Done && !turn.Pass.Surveying {
		failed, newer := turn.Pass.Remaining()
		left = failed + newer
		if newer == 0 {
			to.LastError = cmp.Or(turn.Pass.LastError, to.LastError)
		}
	}
	to.subtractErrorRows(c.reconversion.id, turn.Converted, left)
	if to.Upsert != nil {
		to.Upsert.Deleted += turn.Dropped
		to.Upsert.acceptKeys(&turn.Result)
		to.Upsert.addSurvey(&turn.Pass)
	}
	return to
}

func (u *upsertProgress) addSurvey(pass *reconvert.Pass) {
	u.addKeySchemas(pass.KeySchemas, nil)
	u.Keys.Revise(pass.Keys)
}

// commitTurn never repeats a request. The next turn finds out what has become of it.
func (c *committer) commitTurn(ctx context.Context, updates []format.Update, began time.Time) error {
	if _, err := c.confirmBase(ctx, c.table.Metadata); err != nil {
		return err
	}
	c.merged = false
	return failed("committing", c.commit(ctx, updates, began))
}

// endSurvey applies the truncations as a round does. Each also deletes its own error row.
func (c *committer) endSurvey(ctx context.Context) error {
	r := &c.reconversion
	if count := int64(len(r.pass.Truncated)); count > 0 {
		p := c.newPending()
		for partition, to := range r.pass.Truncated {
			p.acceptUpserts(&convert.Result{Ranges: []convert.Range{{Partition: partition, TruncatedTo: to}}})
		}
		p.to.subtractErrorRows(r.id, count, p.to.ErrorRows-count)
		if err := c.commitOnce(ctx, p); err != nil {
			r.pass = nil // Only another survey shows whether the commit has succeeded.
			return err
		}
	}
	r.pass.EndSurvey()
	return nil
}

func (c *committer) describeReconversion() Reconversion {
	r := &c.reconversion
	out := Reconversion{ID: r.id, Finished: r.finished, Problem: r.problem.text}
	if c.progress.Reconverted.ID == r.id {
		out.Converted = c.progress.Reconverted.Rows
	}
	if r.pass != nil {
		out.Failed, _ = r.pass.Remaining()
	}
	if out.Failed > 0 {
		out.LastError = r.pass.LastError
	}
	return out
}
