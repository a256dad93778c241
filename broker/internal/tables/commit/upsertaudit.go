package commit

// The census of an upsert table lacks the keys that an older broker has converted, and those whose schema came later.
// An audit decodes the keys of all data files once, in turns between the rounds. So a table that may have kept two
// spellings of a key says so, even if it gets no further record.

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/datafile"
	"github.com/flotilla-log/flotilla/broker/internal/tables/edit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/keyid"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
)

// audit only saves work. It outlasts its end, because an older leader makes another audit due with each commit.
type audit struct {
	// read has the URIs of the live files that have been read. census describes their keys.
	read   map[string]bool
	census keyid.Census
	// hadSchema says whether any key was known to have a schema when the files were read.
	hadSchema bool
	retryAt   time.Time
	problem   problem
}

func (c *committer) auditNeeded() bool {
	u := c.progress.Upsert
	if u == nil || u.Keys.Audited || !c.src.Columns {
		return false
	}
	named := len(u.KeySchemas)+len(u.UnknownKeyIDs)+len(u.Keys.Shapes) > 0
	return (named || c.src.Settings.Mode == settings.Latest) && u.keyDoubt() == ""
}

// auditKeys takes one turn if an audit is due.
func (c *committer) auditKeys(ctx context.Context) {
	if !c.auditNeeded() || !c.mayMaintain() || time.Now().Before(c.audit.retryAt) {
		return
	}
	err := c.Panics.Call(panics.Background, c.src.Topic, func() error { return c.auditTurn(ctx) })
	switch {
	case err == nil || ctx.Err() != nil:
		c.audit.problem = problem{}
	case ends(err):
		c.noteStop(err)
	default:
		c.audit.retryAt = time.Now().Add(backoffMax)
		c.audit.problem.set(err)
	}
}

func (c *committer) auditTurn(ctx context.Context) error {
	if err := c.reload(ctx); err != nil || !c.auditNeeded() {
		return err
	}
	hasSchema := len(c.progress.Upsert.Keys.Shapes) > 0
	if hasSchema != c.audit.hadSchema {
		c.audit = audit{hadSchema: hasSchema}
	}
	done, err := c.auditFiles(ctx)
	if err != nil || !done {
		return err
	}
	p := c.newPending()
	p.to.Upsert.Keys.Revise(c.audit.census)
	p.to.Upsert.Keys.Audited = true
	committed := c.committed
	if err := c.commitOnce(ctx, p); err != nil {
		return err
	}
	c.committed = committed // A commit without rows does not delay the next round.
	c.audit.census.Foreign, c.audit.census.Misfits = 0, 0
	return nil
}

// auditFiles reports whether the remaining files can add nothing to the outcome.
func (c *committer) auditFiles(ctx context.Context) (done bool, _ error) {
	worker, err := c.Budget.Converter(ctx)
	if err != nil {
		return false, err
	}
	defer worker.Release()
	ctx, cancel := context.WithTimeout(ctx, upsertStepMax)
	defer cancel()
	a, m := &c.audit, c.table.Metadata
	cfg := datafile.Config{Files: worker.Files(c.files), Pace: worker.Pace}
	e, err := edit.Open(ctx, edit.Config{Files: cfg.Files, Pace: cfg.Pace, Charge: worker.ChargeMemory}, m)
	if err != nil {
		return false, err
	}
	req := convert.Request{Schema: m.Schema(), Upsert: true}
	c.describeTopic(&req)
	auditor := convert.NewKeyAuditor(ctx, convert.Config{Schemas: c.Schemas, Panics: c.Panics}, &req, worker)
	live := map[string]bool{}
	for _, f := range e.Files() {
		live[f.URI] = a.read[f.URI]
	}
	a.read = live
	began := time.Now()
	for _, f := range e.Files() {
		if a.read[f.URI] || a.census.Respelled() {
			continue
		}
		if time.Since(began) > searchTurn {
			return false, nil
		}
		census, err := auditor.Audit(ctx, cfg, f.DataFile)
		if err != nil {
			return false, err
		}
		a.census.Add(census)
		a.read[f.URI] = true
	}
	return true, nil
}
