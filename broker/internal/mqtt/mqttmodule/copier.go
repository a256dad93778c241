package mqttmodule

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/mirroring"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// copier implements module.Copier. Package mirroring has its design.
type copier struct{ *Module }

// Copier copies persistent sessions, shared subscriptions and retained messages.
func (m *Module) Copier() module.Copier { return copier{m} }

func (copier) Name() string { return "mqtt" }

func (c copier) Export(ctx context.Context, e module.Export) ([]byte, error) {
	req, err := mirroring.DecodeRequest(e.Request)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalidRequest, "the request for MQTT's state: %w", err)
	}
	tenant := req.After.Tenant
	if tenant != tenancy.Default && !e.IsSuperUser() {
		return (&mirroring.Page{Denied: true}).Encode(), nil
	}
	export := mirroring.Export{Request: req, Target: e.TargetClusterID, Final: e.Final,
		Topics: namesOf(e.Topics, tenant), Returned: c.returnedTopics(e, tenant)}
	var skipped *mirroring.Page
	for {
		page, err := c.service.Export(ctx, export)
		if err != nil {
			return nil, err
		}
		page.Continue(skipped)
		if page.Restrict(e.Permissions, export.After) {
			return page.Encode(), nil
		}
		skipped, export.After = page, page.Last
	}
}

func namesOf(topics []*metadata.Topic, tenant tenancy.Key) (names []string) {
	for _, t := range topics {
		if tenancy.Of(t.Name) == tenant {
			names = append(names, t.Name)
		}
	}
	return names
}

// returnedTopics lists the topics that this cluster mirrors from the target.
func (c copier) returnedTopics(e module.Export, tenant tenancy.Key) []string {
	cluster := c.host.Route.Metadata.Latest()
	var topics []*metadata.Topic
	for _, link := range slices.Sorted(maps.Keys(cluster.Mirrors)) {
		m := cluster.Mirrors[link]
		if m.SourceClusterID == e.TargetClusterID && m.Mode() == metadata.MirrorFollowing {
			topics = append(topics, cluster.MirrorTopics(link)...)
		}
	}
	return slices.DeleteFunc(namesOf(topics, tenant), func(name string) bool {
		return !e.May(api.OpRead, api.ResourceTopic, name)
	})
}

func (c copier) Follow(ctx context.Context, r module.Round) (failed error) {
	before, _ := r.Recall().(map[tenancy.Key]*mirroring.Progress)
	all := map[tenancy.Key]*mirroring.Progress{}
	r.Remember(all)
	topics := map[tenancy.Key][]*metadata.Topic{tenancy.Default: nil}
	for _, t := range r.Topics() {
		topics[tenancy.Of(t.Name)] = append(topics[tenancy.Of(t.Name)], t)
	}
	for _, tenant := range slices.Sorted(maps.Keys(topics)) {
		f := follower{copier: c, round: r, tenant: tenant, topics: topics[tenant], ownDefault: c.ownsDefault(r, tenant)}
		if !r.CopiesTenant(tenant) || len(f.topics) == 0 && !f.ownDefault {
			continue
		}
		all[tenant] = cmp.Or(before[tenant], &mirroring.Progress{})
		failed = cmp.Or(failed, f.follow(ctx, all[tenant]))
		for _, line := range all[tenant].Lost(tenant) {
			r.Lose("%s", line)
		}
	}
	return failed
}

// ownsDefault reports whether a link would copy a tenant's default topic, had this cluster not created one.
func (c copier) ownsDefault(r module.Round, tenant tenancy.Key) bool {
	t := c.host.Route.Metadata.Latest().Topic(tenant.Qualify(mqtt.DefaultTopic))
	if t == nil || t.ReadOnly() {
		return false
	}
	pattern := "^(?:" + cmp.Or(r.Link().Topics, ".*") + ")$"
	matches, _ := regexp.MatchString(pattern, mqtt.DefaultTopic) // the link has checked the pattern
	return matches
}

// follower copies one tenant's state in one round.
type follower struct {
	copier
	round      module.Round
	tenant     tenancy.Key
	topics     []*metadata.Topic
	ownDefault bool
}

func (f follower) follow(ctx context.Context, progress *mirroring.Progress) error {
	link := f.round.Link()
	req := mirroring.Import{Link: link.Name, Revision: link.Revision, After: state.Item{Key: state.Key{Tenant: f.tenant}},
		Topics: namesOf(f.topics, f.tenant), Ends: f.ends()}
	progress.Track(f.topics)
	since, first := progress.Since(f.round.Final()), req
	var pass mirroring.Pass
	var deferred mirroring.Deferred
	for more := true; more; {
		var err error
		req.Page, err = f.round.Fetch(ctx, f.topics, mirroring.Request{Since: since, After: req.After}.Encode())
		if err != nil {
			return err
		}
		page, err := mirroring.DecodePage(req.Page, req.After)
		if err != nil {
			return fmt.Errorf("the source's reply: %w", err)
		}
		result, err := f.apply(ctx, req, page)
		if err != nil {
			return err
		}
		pass.Add(page, len(req.Page), result, f.ownDefault)
		if err := deferred.Add(page, req.After); err != nil {
			return err
		}
		req.After, more = page.Last, page.More()
	}
	for _, groups := range deferred.Pages {
		first.Page = groups
		result, err := f.service.Import(ctx, first) // the coordinator checks the link's revision
		if err != nil {
			return err
		}
		pass.AddResult(result)
	}
	progress.Finish(&pass, req.Ends)
	return nil
}

func (f follower) ends() (ends []mirroring.End) {
	for _, t := range f.topics {
		for _, p := range t.Partitions {
			tp := api.TopicPartition{Topic: t.Name, Partition: p.Partition}
			if end, ok := f.round.End(tp); ok {
				ends = append(ends, mirroring.End{TopicPartition: tp, Offset: end})
			}
		}
	}
	return ends
}

func (f follower) apply(
	ctx context.Context, req mirroring.Import, page *mirroring.Page,
) (none mirroring.Result, _ error) {
	if len(page.Entries) == 0 && !page.Full {
		return none, nil
	}
	if err := f.round.Check(); err != nil {
		return none, err
	}
	if slices.ContainsFunc(page.Entries, func(e mirroring.Entry) bool { return len(e.Body) > 0 || e.Loss != 0 }) {
		if err := f.service.CreateState(ctx); err != nil {
			return none, err
		}
	}
	return f.service.Import(ctx, req)
}
