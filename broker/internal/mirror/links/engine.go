// Package links manages mirror links. Every broker runs the fetchers of the partitions that it leads. The controller
// copies topics, settings, offsets and ACLs. A promotion runs on the broker that was asked and stores each step in the
// metadata, so any broker can repeat it.
package links

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/fetcher"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/items"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/source"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
)

// pollEvery is the interval at which fetchers are assigned and promotions check their progress.
const pollEvery = 100 * time.Millisecond

// settledAfter is when, after the last change of a leader or of the metadata, it replaces pollEvery for the fetchers.
const settledAfter = 2 * time.Second

// Config has the parts of the broker that an Engine uses.
type Config struct {
	Topics interface {
		PlanMirror(*metadata.Topic, api.CreateTopicRequest) (metadata.MirrorTopic, error)
		AcceptSettings(map[string]string) (map[string]string, error)
		AlterMirror(context.Context, api.AlterTopicRequest) error
	}
	Groups interface {
		FetchOffsets(context.Context, string, []api.TopicPartition) ([]api.OffsetCommit, error)
		ImportOffsets(context.Context, string, []api.OffsetCommit) error
	}
	Queues interface {
		PositionsHere(topic string) map[int32]map[string]record.Offset
		ImportPosition(context.Context, string, api.SharePosition) error
		DropSubscription(context.Context, api.QueueRef) error
	}
	CheckACL         func(api.ACL) error
	AlterGroup       func(context.Context, api.AlterGroupRequest) error
	Schemas          SchemaFollower
	DescribeSettings func(set map[string]string, replicas int16) []api.TopicSetting
	Dial             source.Dialer
	SyncEvery        time.Duration
	Modules          *module.Set
	// Cluster runs before topics are copied. Copiers run afterwards, in this order.
	Cluster *items.Copier
	Copiers []module.Copier
}

// Engine implements the interfaces of package mirror. Run waits for the goroutines that it starts.
type Engine struct {
	route    *route.Router
	cfg      Config
	fetchers *fetcher.Fetchers

	mu        sync.Mutex
	followers map[string]*follower // by link; only on the controller
}

// New returns an Engine that answers other brokers. It must be closed before the replicas.
func New(r *route.Router, cfg Config) *Engine {
	e := &Engine{route: r, cfg: cfg, followers: map[string]*follower{},
		fetchers: fetcher.New(fetcher.Config{Dial: cfg.Dial, Logger: r.Logger.Named("mirror"), Contain: r.Contain})}
	methodSurvey.Handle(r.Peers, route.Coded(r, e.onSurvey))
	methodSync.Handle(r.Peers, route.Coded(r, e.onSync))
	return e
}

// Close stops the fetchers.
func (e *Engine) Close() { e.fetchers.Close() }

// Run keeps the fetchers and followers in line with the metadata until ctx ends.
func (e *Engine) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	defer e.assignFollowers(ctx, &wg, nil)
	local := localMirrors{broker: e.route.ID}
	for changedAt := time.Now(); ctx.Err() == nil; {
		changed, moved, s := e.route.Metadata.Changed(), e.route.Wait(), e.state()
		local.follow(s)
		e.assignFetchers(s, &local)
		if e.route.Metadata.IsLeader() {
			e.assignFollowers(ctx, &wg, s.Mirrors)
		} else {
			e.assignFollowers(ctx, &wg, nil)
		}
		var tick <-chan time.Time
		switch {
		case len(s.Mirrors) == 0:
			moved = nil
		case time.Since(changedAt) < settledAfter: // a leader begins to serve some time after its election
			tick = time.After(pollEvery)
		default:
			tick = time.After(settledAfter)
		}
		select {
		case <-ctx.Done():
		case <-changed:
			changedAt = time.Now()
		case <-moved:
			changedAt = time.Now()
			select { // leaders move in bursts
			case <-ctx.Done():
			case <-changed:
			case <-time.After(pollEvery):
			}
		case <-tick:
		}
	}
}

func (e *Engine) state() *metadata.State { return e.route.Metadata.Latest() }

func (e *Engine) assignFetchers(s *metadata.State, local *localMirrors) {
	led := map[string][]fetcher.Partition{} // by link
	for _, name := range sortedKeys(local.partitions) {
		link := s.Topic(name).Mirror
		for _, p := range local.partitions[name] {
			if r := e.ledHere(p); r != nil {
				led[link.Link] = append(led[link.Link], fetcher.Partition{Topic: name, SourceTopic: name,
					Partition: p.Partition, SourceID: link.SourceID, Replica: r})
			}
		}
	}
	var all []fetcher.Link
	for _, m := range s.Mirrors {
		if m.Mode() != metadata.MirrorFollowing {
			continue
		}
		l := fetcher.Link{Name: m.Name, ClusterID: m.SourceClusterID, Paused: m.State == mirror.Paused,
			Partitions: led[m.Name]}
		if len(l.Partitions) > 0 {
			opened, err := e.route.Metadata.OpenSource(m)
			l.Source, l.SourceErr = source.Config(opened), err
		}
		if total := local.totals[m.Name]; m.BytesPerSecond > 0 && total > 0 {
			l.BytesPerSecond = max(m.BytesPerSecond/int64(total)*int64(len(l.Partitions)), 1)
		}
		all = append(all, l)
	}
	e.fetchers.Update(all)
}

func (e *Engine) ledHere(p *metadata.Partition) *partition.Replica {
	if h := e.route.Replicas().Get(p); h != nil && h.Leads() {
		return h.Open()
	}
	return nil
}

func invalid(format string, args ...any) error {
	return api.Errorf(api.CodeInvalidRequest, format, args...)
}
func refused(format string, args ...any) error {
	return api.Errorf(api.CodePolicyViolation, format, args...)
}

// isRefusal reports whether trying again cannot help.
func isRefusal(err error) bool {
	return err != nil && (api.CodeOf(err) == api.CodePolicyViolation || api.CodeOf(err) == api.CodeInvalidRequest)
}

// retry calls try until it succeeds, is refused, or ctx ends.
func retry(ctx context.Context, try func() error) error {
	var last error
	for {
		err := try()
		if err == nil || isRefusal(err) {
			return err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return refused("timed out: %v", last)
		case <-time.After(pollEvery):
		}
	}
}
