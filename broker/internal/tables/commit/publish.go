package commit

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/maintain"
)

// problemAgeMax is how long the text of a problem stays while the same step keeps failing. Errors name files and
// requests, so each retry has another text, and publishing it is a write to the cluster's metadata.
const problemAgeMax = 5 * time.Minute

// errPartial marks a failure that concerns only some partitions.
var errPartial = errors.New("some partitions have failed")

// failure is an error with the step at which it happened.
type failure struct {
	step    string
	cause   error
	partial bool
}

func (f *failure) Error() string        { return f.step + ": " + f.cause.Error() }
func (f *failure) Unwrap() error        { return f.cause }
func (f *failure) Is(target error) bool { return f.partial && target == errPartial }

// failed returns nil if err is nil.
func failed(step string, err error) error {
	if err == nil {
		return nil
	}
	return &failure{step: step, cause: err}
}

// partial is failed for some partitions. It hides the cause's chain, since a broker's error is never a reason to stop.
func partial(step string, err error) error {
	if err == nil {
		return nil
	}
	return &failure{step: step, cause: errors.New(err.Error()), partial: true}
}

// problem is the published text of a failure.
type problem struct {
	step, text string
	since      time.Time
	// conflicts counts those of a task of maintenance since its last success or new text.
	conflicts int
}

// set reports whether the problem has a new text. A nil error clears it.
func (p *problem) set(err error) bool {
	if err == nil {
		*p = problem{}
		return false
	}
	step := "unknown"
	if f, ok := errors.AsType[*failure](err); ok {
		step = f.step
	}
	if step == p.step && time.Since(p.since) < problemAgeMax {
		return false
	}
	*p = problem{step: step, text: convert.Text(err), since: time.Now()}
	return true
}

// report is what the committer has to say besides the table's own progress.
type report struct {
	// suspended is set if the last call of Cluster.Source has failed.
	suspended bool
	// stopped is a reason that is yet to be published.
	stopped       string
	roundProblem  problem
	mergeProblem  problem
	expiryProblem problem
	orphanProblem problem
	specWarning   string
	published     *Progress
}

// note records the outcome of a round.
func (c *committer) note(err error) {
	if !c.noteStop(err) && c.roundProblem.set(err) {
		c.Logger.Warn("updating a table has failed, and will be retried", "topic", c.src.Topic, "error", err)
	}
}

// noteStop reports whether an error is a reason to stop.
func (c *committer) noteStop(err error) bool {
	if errors.Is(err, format.ErrUnsupported) {
		err = stopUnsupported(err, &c.src)
	} else if errors.Is(err, format.ErrOutside) {
		err = stopOutside(err)
	}
	s, ok := errors.AsType[*stop](err)
	if !ok {
		return false
	}
	c.report = report{stopped: c.explain(s)}
	c.pending, c.settled, c.behind, c.committed = nil, false, false, time.Time{}
	c.calls.abandonAll()
	if !s.own {
		c.table = nil
	}
	return true
}

// publish stores the progress if it has changed. After a failure, the next step tries again.
func (c *committer) publish(ctx context.Context) {
	p := c.currentProgress()
	unknown := c.table == nil && p.Problem == "" && p.Stopped == ""
	if c.suspended || unknown || reflect.DeepEqual(&p, c.published) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	c.published = nil
	if err := c.Cluster.Publish(ctx, p); err != nil {
		c.Logger.Debug("publishing a table's progress has failed", "topic", c.src.Topic, "error", err)
		return
	}
	c.published = &p
	if c.stopped != "" {
		// The cluster has the stop now, and Source fails until an operator acts. The next round starts afresh.
		c.tableState, c.report = tableState{}, report{suspended: true}
	}
}

func (c *committer) currentProgress() Progress {
	p := Progress{Stopped: c.stopped, Problem: c.roundProblem.text}
	if c.table == nil {
		return p
	}
	p.Warning = cmp.Or(c.specWarning, c.mergeProblem.text, c.expiryProblem.text, c.orphanProblem.text)
	m := c.table.Metadata
	if c.src.Settings.Maintenance {
		p.Warning = cmp.Or(p.Warning, maintain.ExpiryWarning(m))
	}
	p.TableUUID, p.Location, p.Next = m.UUID, m.Location, c.progress.next(len(c.src.Leaders))
	p.Start = parseStart(m.Properties[StartProperty], len(p.Next))
	p.Rows, p.ErrorRows, p.Missed = c.progress.Rows, c.progress.ErrorRows, c.progress.Missed
	p.LastError, p.CommittedMs = c.progress.LastError, c.progress.CommittedMs
	p.Reconverted, p.Reconversion = c.progress.Reconverted.Total, c.describeReconversion()
	c.describeUpserts(&p)
	if s := m.Current(); s != nil {
		// Another program may leave the totals out, and they are then 0.
		p.Files, _ = strconv.ParseInt(s.Summary["total-data-files"], 10, 64)
		p.Bytes, _ = strconv.ParseInt(s.Summary["total-files-size"], 10, 64)
	}
	return p
}
