package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/items"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// copiers returns those that the cluster's feature level allows, in the order in which they run.
func (e *Engine) copiers() []module.Copier {
	if e.route.Metadata.Level() < feature.MirroredState {
		return nil
	}
	return append([]module.Copier{e.cfg.Cluster}, e.cfg.Copiers...)
}

func (e *Engine) copierNames() (names []string) {
	for _, c := range e.copiers() {
		names = append(names, c.Name())
	}
	return names
}

// sharedCopiers returns those of another cluster's copiers that this one has too.
func (e *Engine) sharedCopiers(theirs []string) []string {
	return slices.DeleteFunc(e.copierNames(), func(name string) bool { return !slices.Contains(theirs, name) })
}

// ExportMirrorState implements mirror.Exporter.
func (e *Engine) ExportMirrorState(ctx context.Context, req mirror.ExportRequest) (none mirror.PeerReply, _ error) {
	copiers := e.copiers()
	i := slices.IndexFunc(copiers, func(c module.Copier) bool { return c.Name() == req.Copier })
	if i < 0 || len(req.TargetClusterID) > maxIDBytes {
		return none, invalid("this cluster exports no state of kind %.64q", req.Copier)
	}
	s, err := e.route.UpToDate(ctx)
	if err != nil {
		return none, err
	}
	topics := exportedTopics(s, req.Topics)
	if len(topics) != len(req.Topics) { // the target would take the topic's state as deleted, although it keeps the topic
		return none, api.Errorf(api.CodeUnknownTopicOrPartition, "a topic was deleted during the round")
	}
	data, err := copiers[i].Export(ctx, module.Export{TargetClusterID: req.TargetClusterID, Final: req.Final,
		Topics: topics, Request: req.Request, Permissions: req.Permissions})
	if err != nil {
		return none, err
	}
	if len(data) > module.ExportBytesMax {
		return none, refused("a page of the state of kind %q has %d bytes, and the limit is %d", req.Copier, len(data),
			module.ExportBytesMax)
	}
	return mirror.PeerReply{Exported: data}, nil
}

// exportedTopics returns the topics that a target may ask about, by name.
func exportedTopics(s *metadata.State, names []string) (topics []*metadata.Topic) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if t := s.Topic(name); t != nil && !t.Internal && mirrorable(name) {
			topics = append(topics, t)
		}
	}
	return topics
}

// copierRound implements module.Round.
type copierRound struct {
	*round
	name    string
	topics  []*metadata.Topic
	views   survey
	matches func(string) bool
}

// hasCopier reports whether a copier runs in this round.
func (r *round) hasCopier(name string) bool { return slices.Contains(r.shared, name) }

// copyCluster runs Config.Cluster, and finds the tenants that the link copies.
func (r *round) copyCluster(ctx context.Context) (err error) {
	if !r.hasCopier(items.ClusterName) {
		if r.link.Options != (metadata.MirrorOptions{}) {
			r.Lose("tenants, users, quotas and cluster settings, which need a Flotilla source at feature level %d",
				feature.MirroredState)
		}
		return nil
	}
	r.tenants, err = r.cfg.Cluster.FollowTenants(ctx, copierRound{round: r, name: items.ClusterName})
	if err != nil {
		return fmt.Errorf("copying the state of the cluster: %w", err)
	}
	slices.Sort(r.tenants)
	return nil
}

func (r *round) copiesTenant(k tenancy.Key) bool {
	_, found := slices.BinarySearch(r.tenants, k)
	return found || k == tenancy.Default
}

// runCopiers runs the copiers that both clusters have. The failure of one does not keep the others from running.
func (r *round) runCopiers(
	ctx context.Context, topics []*metadata.Topic, views survey, matches func(string) bool,
) (failed error) {
	for _, c := range r.cfg.Copiers {
		if !r.hasCopier(c.Name()) {
			continue
		}
		own := copierRound{round: r, name: c.Name(), topics: topics, views: views, matches: matches}
		switch err := c.Follow(ctx, own); {
		case isDenied(err):
			r.Lose("the state of kind %q: %v", c.Name(), err)
		case err != nil:
			failed = cmp.Or(failed, fmt.Errorf("copying the state of kind %q: %w", c.Name(), err))
		}
	}
	return failed
}

// isDenied looks for errDenied itself. errors.Is would match every error with its code.
func isDenied(err error) bool {
	coded, ok := errors.AsType[*api.Error](err)
	return ok && error(coded) == errDenied
}

func (c copierRound) Link() *metadata.Mirror          { return c.link }
func (c copierRound) Final() bool                     { return c.final }
func (c copierRound) Topics() []*metadata.Topic       { return slices.Clone(c.topics) }
func (c copierRound) CopiesTenant(k tenancy.Key) bool { return c.copiesTenant(k) }
func (c copierRound) CopiesGroup(name string) bool    { return c.matches(name) }
func (c copierRound) Check() error                    { return c.unchanged(c.link) }
func (c copierRound) Remember(value any)              { c.memory.Store(c.name, value) }
func (c copierRound) Warn(format string, args ...any) { c.warn(format, args...) }

func (c copierRound) Recall() any {
	value, _ := c.memory.Load(c.name)
	return value
}

func (c copierRound) End(tp api.TopicPartition) (record.Offset, bool) {
	v, ok := c.views[tp]
	if !ok || c.postpone(v) {
		return 0, false
	}
	return record.Offset(v.Status.End), true
}

func (c copierRound) Fetch(ctx context.Context, topics []*metadata.Topic, request []byte) ([]byte, error) {
	reply, err := c.src.peer(ctx, mirror.PeerRequest{Export: &mirror.ExportRequest{Copier: c.name, Final: c.final,
		TargetClusterID: c.state().ClusterID, Topics: slices.Compact(slices.Sorted(slices.Values(namesOf(topics)))),
		Request: request}})
	return reply.Exported, err
}
