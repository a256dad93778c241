// Package offsetsservice implements offsetstopic.Operations on the group coordinators of this broker.
package offsetsservice

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/coordinators"
	"github.com/flotilla-log/flotilla/broker/group"
	"github.com/flotilla-log/flotilla/broker/internal/offsetstopic"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Service has no state or goroutines of its own.
type Service struct {
	Route        *route.Router
	Coordinators *coordinators.Finder
	// Metadata is that of api.Cluster.
	Metadata func(topics []string) api.Metadata
}

var _ offsetstopic.Operations = (*Service)(nil)

// DescribeOffsetsTopic implements offsetstopic.Operations.
func (s *Service) DescribeOffsetsTopic(
	ctx context.Context, req offsetstopic.DescribeRequest,
) (api.TopicMetadata, error) {
	if s.Route.Metadata.Level() < feature.OffsetsTopic {
		return api.TopicMetadata{Name: req.Topic, Unknown: true}, nil
	}
	if req.Create {
		if _, err := s.Coordinators.Partition(ctx, coordinators.Topic); err != nil { // any name creates the topic
			return api.TopicMetadata{}, err
		}
	}
	t := s.Metadata([]string{coordinators.Topic}).Topics[0]
	t.Name = req.Topic
	return t, nil
}

// led is a partition whose coordinator serves on this broker.
type led struct {
	tp      api.TopicPartition
	id      api.PartitionID
	groups  *group.Coordinator
	replica *partition.Replica
	term    uint64
}

func (s *Service) find(number int32) (led, error) {
	p := led{tp: api.TopicPartition{Topic: coordinators.Topic, Partition: number}}
	h, err := s.Route.LedHereNow(p.tp)
	if err != nil {
		return p, s.Route.Error(err, &p.tp)
	}
	pair := coordinators.Of(h)
	p.id, p.replica = api.PartitionID(h.Group), h.Open()
	if pair == nil || p.replica == nil {
		return p, p.unavailable(partition.ErrClosed)
	}
	p.groups = pair.Groups
	p.term, err = p.replica.Serving()
	return p, s.Route.Error(err, &p.tp)
}

// unavailable returns an error on which consumers look for the leader again.
func (p led) unavailable(cause error) error {
	return &api.Error{Code: api.CodeLeaderNotAvailable, TP: &p.tp, Cause: cause,
		Message: p.tp.Topic + " has no coordinator for this partition at the moment: try again shortly"}
}

// consumerError replaces the errors of coordinators, on which consumers would give up.
func (p led) consumerError(err error) error {
	if err == nil {
		return nil
	}
	switch api.CodeOf(err) {
	case api.CodeOffsetOutOfRange, api.CodeInvalidTopic, api.CodePolicyViolation:
		return err
	}
	return p.unavailable(err)
}

// confirm makes sure that the end of a partition is current. A leader that was cut off may not know of a later one.
func (s *Service) confirm(ctx context.Context, p led) error {
	return s.Route.Error(s.Route.Confirm(ctx, p.replica, p.term), &p.tp)
}

// ListOffsetsTopic implements offsetstopic.Operations.
func (s *Service) ListOffsetsTopic(ctx context.Context, req offsetstopic.ListRequest) (api.ListedOffset, error) {
	p, err := s.find(req.Partition)
	if err != nil {
		return api.ListedOffset{}, err
	}
	found, timestamp, err := p.groups.FindInOffsetsTopic(ctx, string(tenancy.Of(req.Topic)), req.Position)
	if err != nil {
		return api.ListedOffset{}, p.consumerError(err)
	}
	if err := s.confirm(ctx, p); err != nil {
		return api.ListedOffset{}, err
	}
	return api.ListedOffset{Offset: found, Timestamp: timestamp, LeaderEpoch: int32(p.term), PartitionID: p.id}, nil
}

// FetchOffsetsTopic implements offsetstopic.Operations.
func (s *Service) FetchOffsetsTopic(ctx context.Context, req offsetstopic.FetchRequest) ([]api.FetchResult, error) {
	f := fetch{Service: s, req: req, tenant: string(tenancy.Of(req.Topic)), news: make(chan struct{}, 1),
		watches: map[*group.Coordinator]func(){}}
	defer f.stopWatching()
	timer := time.NewTimer(req.MaxWait)
	defer timer.Stop()
	for {
		results := f.pass(ctx)
		enough := slices.ContainsFunc(results, func(r api.FetchResult) bool { return r.Bytes > 0 || r.Err != nil })
		if enough || req.MaxWait <= 0 {
			return results, nil
		}
		select {
		case <-f.news:
		case <-timer.C:
			return results, nil
		case <-s.Route.Context.Done():
			return results, nil
		case <-ctx.Done():
			return nil, s.Route.Error(ctx.Err(), nil)
		}
	}
}

// fetch is one call of FetchOffsetsTopic.
type fetch struct {
	*Service
	req     offsetstopic.FetchRequest
	tenant  string
	news    chan struct{}
	watches map[*group.Coordinator]func() // each function stops a watch
}

func (f *fetch) stopWatching() {
	for _, stop := range f.watches {
		stop()
	}
}

// pass reads all partitions. Those behind the one that reaches MaxBytes report only their bounds.
func (f *fetch) pass(ctx context.Context) []api.FetchResult {
	results, left := make([]api.FetchResult, len(f.req.Partitions)), max(f.req.MaxBytes, 1)
	for i, asked := range f.req.Partitions {
		out := &results[i]
		out.TopicPartition = api.TopicPartition{Topic: f.req.Topic, Partition: asked.Partition}
		asked.MaxBytes = min(max(asked.MaxBytes, 1), left)
		out.Err = f.read(ctx, asked, out)
		left -= out.Bytes
	}
	return results
}

func (f *fetch) read(ctx context.Context, asked offsetstopic.FetchPartition, out *api.FetchResult) error {
	p, err := f.find(asked.Partition)
	if err != nil {
		return err
	}
	if f.req.MaxWait > 0 && f.watches[p.groups] == nil { // before the read, so that no commit goes unnoticed
		f.watches[p.groups] = p.groups.WatchOffsetsTopic(f.tenant, f.news)
	}
	out.LeaderEpoch = int32(p.term)
	out.Read, out.Offsets, err = p.groups.ReadOffsetsTopic(ctx, f.tenant, asked.Offset, asked.MaxBytes)
	if err != nil && api.CodeOf(err) == api.CodeOffsetOutOfRange {
		if stale := f.confirm(ctx, p); stale != nil {
			return stale
		}
	}
	return p.consumerError(err)
}
