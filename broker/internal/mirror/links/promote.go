package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

const defaultTimeout, maxTimeout = time.Minute, time.Hour

// promotion is one request to promote a link.
type promotion struct {
	*Engine
	req  mirror.PromoteRequest
	link *metadata.Mirror // the revision that the next step changes
	src  remote
	// result is the status just before the topics became writable.
	result mirror.Status
}

func checkPromoteRequest(req mirror.PromoteRequest) error {
	switch {
	case req.Force && (req.Switchover || req.Cancel) || req.Switchover && req.Cancel:
		return invalid("force, switchover and cancel exclude each other")
	case req.AllowStateLoss && !req.Switchover:
		return invalid("--allow-state-loss requires --switchover")
	case req.Timeout < 0 || req.Timeout > maxTimeout:
		return invalid("the timeout must be between 0 and %s", maxTimeout)
	}
	return nil
}

// PromoteMirror implements mirror.Admin.
func (e *Engine) PromoteMirror(ctx context.Context, req mirror.PromoteRequest) (none mirror.Status, _ error) {
	if err := checkPromoteRequest(req); err != nil {
		return none, err
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(req.Timeout, defaultTimeout))
	defer cancel()
	m, err := e.find(ctx, req.Name)
	if err != nil {
		return none, err
	}
	p := &promotion{Engine: e, req: req, link: m, result: describe(m)}
	if err = p.run(ctx); err == nil {
		err = e.awaitRoles(ctx, m.Name)
	}
	if err != nil && p.link.State != m.State && p.link.State != mirror.Active {
		err = refused("%v; %v", err, wrongState(p.link))
	}
	p.result.State = p.link.State
	return p.result, err
}

func (p *promotion) run(ctx context.Context) (err error) {
	switch promoted := p.link.State == mirror.Promoted; {
	case promoted && (p.req.Cancel || p.req.Switchover && p.link.Attempt == 0):
		return wrongState(p.link)
	case promoted:
		return nil
	case p.req.Force:
		p.result = p.status(ctx, p.link)
		p.route.Logger.Warn("forcing the promotion of a mirror", "mirror", p.link.Name, "lag", p.result.Lag,
			"lag_records", p.result.LagRecords)
		return p.moveTo(ctx, mirror.Promoted, 0)
	}
	if p.src, err = p.connect(p.link); err != nil {
		return err
	}
	defer p.src.Close()
	switch {
	case p.req.Cancel:
		return p.cancel(ctx)
	case p.req.Switchover:
		return p.switchOver(ctx)
	}
	if err := p.prepare(ctx); err != nil {
		return err
	}
	if err := p.drain(ctx, p.src.ends); err != nil {
		return err
	}
	return p.moveTo(ctx, mirror.Promoted, 0)
}

func (p *promotion) moveTo(ctx context.Context, state string, attempt uint64) error {
	cmd := metadata.SetMirror{Link: *p.link}
	cmd.Link.Attempt = attempt
	m, err := p.store(ctx, state, cmd)
	if err == nil {
		p.link = m
	}
	return err
}

func (p *promotion) topics() []*metadata.Topic { return p.state().MirrorTopics(p.link.Name) }

// prepare brings the link's topics up to date, and refuses a link that cannot catch up.
func (p *promotion) prepare(ctx context.Context) error {
	if err := inState(p.link, mirror.Active); err != nil {
		return err
	}
	return retry(ctx, func() error {
		_, theirs, err := p.src.topics(ctx)
		if err != nil {
			return fmt.Errorf("%w; force the promotion if the source is gone", err)
		}
		for _, t := range p.topics() {
			if !sameTopic(t, theirs) {
				return refused("topic %q was deleted or recreated at the source: delete it here, or force the promotion",
					t.Name)
			}
		}
		if err := p.sync(ctx, syncNow); err != nil {
			return err
		}
		topics := p.topics()
		return p.survey(ctx, topics).running(topics)
	})
}

type endReader func(context.Context, []*metadata.Topic) (map[string][]int64, error)

// drain returns when the mirror had the source's ends both before and after a final round. It also waits for open
// transactions: a promotion aborts them, though the source may have acknowledged their commit.
func (p *promotion) drain(ctx context.Context, read endReader) error {
	err := retry(ctx, func() error {
		before, err := p.caughtUp(ctx, read)
		if err != nil {
			return err
		}
		if err := p.sync(ctx, syncFinal); err != nil {
			return err
		}
		p.result = p.status(ctx, p.link)
		after, err := p.caughtUp(ctx, read)
		if err == nil && !maps.EqualFunc(before, after, slices.Equal) {
			return errors.New("the source still receives records: stop its producers")
		}
		return err
	})
	if err != nil {
		return err
	}
	p.result.Lag, p.result.LagRecords = 0, 0 // the fetchers' estimates are older than this proof
	for i := range p.result.Partitions {
		s := &p.result.Partitions[i]
		s.SourceEnd, s.Lag, s.LagRecords = s.End, 0, 0
	}
	return nil
}

func (p *promotion) caughtUp(ctx context.Context, read endReader) (map[string][]int64, error) {
	if _, err := p.route.UpToDate(ctx); err != nil {
		return nil, err
	}
	if err := p.unchanged(p.link); err != nil {
		return nil, err
	}
	topics := p.topics()
	views := p.survey(ctx, topics)
	ends, err := read(ctx, topics)
	if err = cmp.Or(err, views.settled(topics)); err != nil {
		return nil, err
	}
	for _, t := range topics {
		if len(ends[t.Name]) != len(t.Partitions) {
			return nil, fmt.Errorf("topic %q has another number of partitions at the source", t.Name)
		}
		for i, end := range ends[t.Name] {
			if have := views[at(t.Name, int32(i))].Status.End; have != end {
				return nil, fmt.Errorf("%s/%d lags: it ends at offset %d, and at %d at the source", t.Name, i, have, end)
			}
		}
	}
	return ends, nil
}
