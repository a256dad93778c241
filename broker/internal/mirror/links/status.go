package links

import (
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// MirrorStatus implements mirror.Admin. It answers without a metadata quorum too.
func (e *Engine) MirrorStatus(ctx context.Context, ref mirror.Ref) ([]mirror.Status, error) {
	e.route.Sync(ctx)
	all := e.state().Mirrors
	names := sortedKeys(all)
	if ref.Name != "" {
		if all[ref.Name] == nil {
			return nil, invalid("there is no mirror %.64q", ref.Name)
		}
		names = []string{ref.Name}
	}
	out := make([]mirror.Status, len(names))
	var wg panics.WaitGroup
	for i, name := range names {
		wg.Go(func() { out[i] = e.status(ctx, all[name]) })
	}
	wg.Wait()
	return out, nil
}

func describe(m *metadata.Mirror) mirror.Status {
	return mirror.Status{Name: m.Name, State: m.State, Source: mirror.Source(m.Source.WithoutSecrets()),
		SourceClusterID: m.SourceClusterID, Topics: m.Topics, Groups: m.Groups, ACLs: m.ACLs,
		BytesPerSecond: m.BytesPerSecond, Options: mirror.Options(m.Options)}
}

func (e *Engine) status(ctx context.Context, m *metadata.Mirror) mirror.Status {
	out := describe(m)
	if m.Mode() != metadata.MirrorFollowing {
		return out
	}
	topics := e.state().MirrorTopics(m.Name)
	views := e.survey(ctx, topics)
	for _, t := range topics {
		for _, p := range t.Partitions {
			v, ok := views[at(t.Name, p.Partition)]
			if !ok {
				v.Status = mirror.PartitionStatus{Topic: t.Name, Partition: p.Partition, End: -1, SourceEnd: -1,
					Error: "the partition has no leader that answers"}
			}
			v.Status.Link = m.Name
			out.Partitions = append(out.Partitions, v.Status)
			out.LagRecords, out.Lag = out.LagRecords+v.Status.LagRecords, max(out.Lag, v.Status.Lag)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, e.route.CallTimeout)
	defer cancel()
	last, err := e.askController(ctx, m, syncReport)
	out.LastSync, out.Error, out.Warnings = last.Synced, last.Error, last.Warnings
	out.Warnings = append(out.Warnings, views.heldBack()...)
	if _, err := e.route.Metadata.OpenSource(m); err != nil { // a paused link has no round that would report this
		out.Warnings = append(out.Warnings, err.Error())
	}
	if err != nil {
		out.Error = "asking the controller: " + err.Error()
	}
	return out
}

// heldBack warns of topics whose disk use grows because of a subscription.
func (s survey) heldBack() (warnings []string) {
	topics := map[string]bool{}
	for tp, v := range s {
		if v.Held {
			topics[tp.Topic] = true
		}
	}
	for _, name := range sortedKeys(topics)[:min(len(topics), namedMax)] {
		warnings = append(warnings,
			fmt.Sprintf("topic %q keeps records that the source has deleted, for a subscription of this cluster", name))
	}
	return warnings
}
