package links

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/fetcher"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// lookTimeout bounds the questions of a dry run to a source that may be gone.
const lookTimeout = 3 * time.Second

// CheckPromotion implements mirror.Checker.
func (e *Engine) CheckPromotion(ctx context.Context, req mirror.PromoteRequest) (out mirror.PromotionCheck, _ error) {
	if req.Cancel {
		return out, invalid("a cancellation loses nothing, and has no dry run")
	}
	if err := checkPromoteRequest(req); err != nil {
		return out, err
	}
	m, err := e.find(ctx, req.Name)
	if err != nil {
		return out, err
	}
	if m.Mode() != metadata.MirrorFollowing { // no record is left to copy
		out.Status = describe(m)
		if m.State == mirror.Demoted && !req.Force {
			out.Refusal = wrongState(m).Error()
		}
		return out, nil
	}
	p := &promotion{Engine: e, req: req, link: m}
	if p.src, err = e.connect(m); err != nil {
		return out, err
	}
	defer p.src.Close()
	var uncopied []string
	if !req.Force {
		if uncopied, err = p.rehearse(ctx); err != nil {
			out.Refusal = err.Error()
		}
	}
	out.Status = e.status(ctx, m)
	out.Losses = append(p.losses(ctx, &out.Status), uncopied...)
	return out, nil
}

// rehearse takes the steps of a promotion that change nothing. It returns the state that only the source can name.
func (p *promotion) rehearse(ctx context.Context) (uncopied []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, min(cmp.Or(p.req.Timeout, contactTimeout), contactTimeout))
	defer cancel()
	if p.req.Switchover && p.link.State == mirror.Draining {
		return nil, p.sync(ctx, syncNow)
	}
	refusal := p.prepare(ctx)
	if !p.req.Switchover || p.link.State != mirror.Active || ctx.Err() != nil {
		return nil, refusal
	}
	if err := p.ask(ctx, mirror.PeerRequest{}); err != nil { // only a Flotilla source is sent credentials
		return nil, cmp.Or(refusal, err)
	}
	step := p.step(mirror.StepCheck)
	step.Switch.ListUncopied = true
	reply, err := p.src.peer(ctx, step)
	return reply.Uncopied, cmp.Or(refusal, err, p.checkUncopied(reply))
}

// losses lists what this cluster would lack after the promotion.
func (p *promotion) losses(ctx context.Context, status *mirror.Status) (all []string) {
	look, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	left, sourceErr := p.topicsLeftOut(look)
	if p.req.Force {
		all = p.lostRecords(look, status, sourceErr == nil)
		all = append(all, p.openTransactions(ctx)...)
		all = append(all, lostChanges(status.LastSync))
	}
	all = append(all, left...)
	last, err := p.askController(ctx, p.link, syncReport)
	if err != nil {
		return append(all, "possibly other state, because the controller does not answer: "+err.Error())
	}
	if last.Skipped != "" {
		all = append(all, last.Skipped)
	}
	if last.RecordsOnly {
		all = append(all, fmt.Sprintf("all state but records, offsets, settings and schemas: the rest needs feature "+
			"level %d on both clusters", feature.MirroredState))
	}
	return append(all, last.Lost...)
}

// lostRecords describes the lag. It replaces the source's ends in status by current ones, if the source answers.
func (p *promotion) lostRecords(ctx context.Context, status *mirror.Status, reachable bool) (all []string) {
	var ends map[string][]int64
	if reachable {
		ends, _ = p.src.ends(ctx, p.topics()) // without them, the last known ends apply
	}
	unknown := 0
	for i := range status.Partitions {
		s := &status.Partitions[i]
		if known := ends[s.Topic]; int(s.Partition) < len(known) && known[s.Partition] >= 0 && s.End >= 0 {
			s.SourceEnd = known[s.Partition]
			lag := fetcher.LagBetween(record.Offset(s.End), record.Offset(s.SourceEnd))
			status.LagRecords += lag - s.LagRecords
			s.LagRecords = lag
		} else {
			unknown++
		}
		if s.LagRecords > 0 {
			all = append(all, fmt.Sprintf("%s/%d: offsets %d to %d", s.Topic, s.Partition, s.End, s.SourceEnd-1))
		}
	}
	all = limited(all)
	if unknown > 0 {
		all = append(all, fmt.Sprintf("the records of up to the last %s, in partitions whose end at the source is unknown "+
			"(%d)", status.Lag.Round(time.Second), unknown))
	}
	return all
}

func (p *promotion) openTransactions(ctx context.Context) (all []string) {
	for tp, v := range p.survey(ctx, p.topics()) {
		if v.Open > 0 {
			all = append(all, fmt.Sprintf("%s/%d: open transactions (%d), which are aborted", tp.Topic, tp.Partition, v.Open))
		}
	}
	return limited(all)
}

func lostChanges(synced time.Time) string {
	if synced.IsZero() {
		return "changes of offsets, settings and other state since an unknown time: this controller has copied none"
	}
	return fmt.Sprintf("changes of offsets, settings and other state in the last %s",
		time.Since(synced).Round(100*time.Millisecond))
}

// topicsLeftOut names the source's topics that the link does not copy.
func (p *promotion) topicsLeftOut(ctx context.Context) (all []string, _ error) {
	resp, err := p.src.Metadata(ctx, nil)
	if err != nil {
		return nil, err
	}
	if err := p.src.checkCluster(orEmpty(resp.ClusterID)); err != nil {
		return nil, err
	}
	names, err := p.src.tenantTopics(ctx, ".*")
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		if !t.IsInternal {
			names = append(names, orEmpty(t.Topic))
		}
	}
	copied := namesOf(p.topics())
	for _, name := range names {
		if _, found := slices.BinarySearch(copied, name); found || !mirrorable(name) {
			continue
		}
		if tenant, local := tenancy.Split(name); tenant != tenancy.Default {
			all = append(all, fmt.Sprintf("topic %q of tenant %q, which is not mirrored", local, tenant.Name()))
		} else {
			all = append(all, fmt.Sprintf("topic %q, which is not mirrored", name))
		}
	}
	return limited(all), nil
}

// limited sorts a list, and replaces what exceeds maxWarnings by a count.
func limited(all []string) []string {
	slices.Sort(all)
	if more := len(all) - maxWarnings; more > 0 {
		return append(all[:maxWarnings], fmt.Sprintf("%d more like these", more))
	}
	return all
}
