package links

import (
	"cmp"
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// InspectMirrorSource implements mirror.Peer.
func (e *Engine) InspectMirrorSource(ctx context.Context, req mirror.InspectRequest) (mirror.PeerReply, error) {
	if req.Tenants != "" {
		return e.tenantTopics(ctx, req.Tenants)
	}
	synced := e.route.Sync(ctx)
	out := mirror.PeerReply{Upstream: map[string][]string{}, Incarnations: map[string]int64{},
		Copiers: e.copierNames()}
	topics := exportedTopics(e.state(), req.Topics)
	for _, t := range topics {
		out.Incarnations[t.Name] = t.Incarnation
		if t.Mirror != nil && t.Mirror.Mode == metadata.MirrorFollowing {
			out.Upstream[t.Name] = t.Mirror.Upstream
		}
	}
	if req.Lineage {
		out.RestoredFrom = restoredFrom(e.state())
	}
	views := e.survey(ctx, topics)
	if err := views.complete(topics); err != nil {
		out.Pending = err.Error()
	}
	if synced {
		out.SettingsDigest = settingsDigest(e.state(), topics)
		out.Subscriptions = subscriptionsOf(e.state(), topics, views)
		out.Configured = configuredGroups(e.state(), topics, out.Subscriptions)
	} else {
		out.Pending = "the broker's metadata may be out of date"
	}
	for tp, v := range views {
		for name, offset := range v.Queues {
			out.Positions = append(out.Positions,
				mirror.QueuePosition{TopicPartition: tp, Subscription: name, Offset: int64(offset)})
		}
	}
	return out, nil
}

func (e *Engine) tenantTopics(ctx context.Context, pattern string) (out mirror.PeerReply, _ error) {
	if _, err := compile(pattern); err != nil {
		return out, err
	}
	s, err := e.route.UpToDate(ctx)
	if err != nil {
		return out, err
	}
	covers := metadata.MirrorOptions{Tenants: pattern}.TenantMatcher()
	for name, t := range s.AllTopics() {
		if k := tenancy.Of(name); k != tenancy.Default && !t.Internal && covers(k) {
			out.TenantTopics = append(out.TenantTopics, name)
		}
	}
	return out, nil
}

// SwitchMirrorSource implements mirror.Peer.
func (e *Engine) SwitchMirrorSource(
	ctx context.Context, req mirror.SwitchRequest,
) (none mirror.PeerReply, _ error) {
	ctx, cancel := context.WithTimeout(ctx, contactTimeout)
	defer cancel()
	s, err := e.route.UpToDate(ctx)
	switch {
	case err != nil:
		return none, err
	case !validName.MatchString(req.Reverse.Name) || req.TargetClusterID == "" || len(req.TargetClusterID) > maxIDBytes:
		return none, invalid("a switchover needs the name of a mirror and the ID of its cluster")
	case req.SourceClusterID != s.ClusterID:
		return none, refused("this is cluster %q, not %.64q", s.ClusterID, req.SourceClusterID)
	}
	// A missing link is like a promoted one: it may be replaced.
	m := cmp.Or(s.Mirrors[req.Reverse.Name], &metadata.Mirror{Name: req.Reverse.Name, State: mirror.Promoted})
	switch req.Step {
	case mirror.StepCheck:
		if _, err := e.planDemotion(ctx, m, req); err != nil {
			return none, err
		}
		uncopied, err := e.uncopied(ctx, req)
		return mirror.PeerReply{Uncopied: uncopied}, err
	case mirror.StepDemote:
		return e.demote(ctx, m, req)
	case mirror.StepReverse:
		return none, e.reverse(ctx, m, req)
	case mirror.StepCancel:
		return none, e.undoDemotion(ctx, m, req)
	}
	return none, invalid("unknown switchover step %.64q", req.Step)
}

func ofAttempt(m *metadata.Mirror, req mirror.SwitchRequest) bool {
	return m.SourceClusterID == req.TargetClusterID && m.PeerAttempt == req.Attempt
}

// seenAttempt reports whether the link has recorded this attempt or a later one.
func seenAttempt(m *metadata.Mirror, req mirror.SwitchRequest) bool {
	return m.SourceClusterID == req.TargetClusterID && m.PeerAttempt >= req.Attempt
}

// replaceable reports whether a demotion may take the link's name. A link that is reversing has finished if its old
// source asks for a switchover.
func replaceable(m *metadata.Mirror, req mirror.SwitchRequest) bool {
	return m.State == mirror.Promoted || m.State == mirror.Reversing && m.SourceClusterID == req.TargetClusterID
}

func (e *Engine) planDemotion(
	ctx context.Context, old *metadata.Mirror, req mirror.SwitchRequest,
) (none metadata.SetMirror, _ error) {
	if !replaceable(old, req) {
		return none, refused("the reverse link needs the name %q, and a mirror of that name is %s", old.Name, old.State)
	}
	for _, p := range req.Topics {
		if t := e.state().Topic(p.Name); t == nil || t.ReadOnly() || !mirrorable(p.Name) {
			return none, refused("topic %.256q is missing, or is a mirror itself", p.Name)
		}
	}
	m, err := newLink(req.Reverse)
	if err == nil {
		m.Revision, m.SourceClusterID, m.PeerAttempt = old.Revision, req.TargetClusterID, req.Attempt
		_, err = e.probe(ctx, m, false)
	}
	if err != nil {
		return none, refused("the reverse link: %v", err)
	}
	return metadata.SetMirror{Link: *m, Adopt: append([]mirror.TopicPair{}, req.Topics...)}, nil
}

func (e *Engine) demote(
	ctx context.Context, m *metadata.Mirror, req mirror.SwitchRequest,
) (out mirror.PeerReply, _ error) {
	if m.State != mirror.Demoted || !ofAttempt(m, req) {
		if seenAttempt(m, req) {
			return out, refused("this switchover was canceled or overridden")
		}
		cmd, err := e.planDemotion(ctx, m, req)
		if err == nil {
			m, err = e.store(ctx, mirror.Demoted, cmd)
		}
		if err != nil {
			return out, err
		}
	}
	// A read-only partition without open transactions cannot grow, so even a deposed leader reports the final end.
	topics := e.state().MirrorTopics(m.Name)
	views := e.survey(ctx, topics)
	if err := cmp.Or(views.settled(topics), e.unchanged(m)); err != nil {
		return mirror.PeerReply{Pending: err.Error()}, nil
	}
	uncopied, err := e.uncopied(ctx, req) // clients may have created some since StepCheck
	if err != nil {
		return out, err
	}
	out = mirror.PeerReply{Ends: map[string][]int64{}, Uncopied: uncopied}
	for _, t := range topics {
		for _, p := range t.Partitions {
			out.Ends[t.Name] = append(out.Ends[t.Name], views[at(t.Name, p.Partition)].Status.End)
		}
	}
	return out, nil
}

func (e *Engine) reverse(ctx context.Context, m *metadata.Mirror, req mirror.SwitchRequest) (err error) {
	if !ofAttempt(m, req) || m.Mode() == metadata.MirrorWritable {
		return refused("the topics were made writable again, so the clusters may have diverged")
	}
	if m.State == mirror.Demoted {
		if err := e.adoptGroups(ctx, m, req.CopiedGroups); err != nil {
			return err
		}
		_, err = e.store(ctx, mirror.Active, metadata.SetMirror{Link: *m})
	}
	return err
}

// undoDemotion leaves a promoted link that records the attempt, because the demotion may still be on its way.
func (e *Engine) undoDemotion(ctx context.Context, m *metadata.Mirror, req mirror.SwitchRequest) error {
	if m.State == mirror.Demoted && ofAttempt(m, req) || replaceable(m, req) && !seenAttempt(m, req) {
		next := *m
		next.SourceClusterID, next.PeerAttempt = req.TargetClusterID, req.Attempt
		if _, err := e.store(ctx, mirror.Promoted, metadata.SetMirror{Link: next}); err != nil {
			return err
		}
	}
	return e.awaitRoles(ctx, m.Name)
}
