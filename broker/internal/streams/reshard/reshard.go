// Package reshard changes the shards of streams. A change has three durable steps:
//
//  1. Any broker stores the new shards as pending, with their partitions. Writers and readers ignore them.
//  2. The controller raises the shard epoch of the children's partitions, and then seals the parents'.
//  3. The controller closes the parents at their final offsets and lists the children, in one metadata command.
//
// Step 2 can be repeated, and step 3 applies only to the revision that it was made for. So a new controller, or a
// restored cluster, continues with whatever is pending.
package reshard

import (
	"cmp"
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

// Config is what an Engine needs beside a Router.
type Config struct {
	// Place chooses the brokers of more partitions of a topic.
	Place func(ctx context.Context, t *metadata.Topic, count int32) ([][]api.BrokerID, error)
	// MaxBatchBytes returns the size of a topic's largest batch.
	MaxBatchBytes func(topicID [16]byte) int
	Now           func() time.Time
	// Interval is how often the controller samples loads and looks for expired shards. 0: 10 s.
	Interval time.Duration
	// HotRecords is the number of records per second that makes a shard hot. 0: 50,000.
	HotRecords int
}

// Engine implements shard.Operations.
type Engine struct {
	route *route.Router
	cfg   Config
}

// New returns an Engine that answers other brokers.
func New(r *route.Router, cfg Config) *Engine {
	cfg.Interval, cfg.HotRecords = cmp.Or(cfg.Interval, 10*time.Second), cmp.Or(cfg.HotRecords, 50_000)
	e := &Engine{route: r, cfg: cfg}
	methodEpoch.Handle(r.Peers, route.Coded(r, e.onEpoch))
	methodRepair.Handle(r.Peers, route.Coded(r, e.onRepair))
	return e
}

func noStream(name string) error {
	return api.Errorf(api.CodeUnknownTopicOrPartition, "there is no stream %q", name)
}

// DescribeStream implements shard.Operations.
func (e *Engine) DescribeStream(ctx context.Context, req shard.DescribeRequest) (shard.Stream, error) {
	if req.Current {
		e.route.Sync(ctx)
	}
	t, err := e.route.FindTopic(ctx, req.Name)
	if err != nil {
		return shard.Stream{}, err
	}
	if t.Internal {
		return shard.Stream{}, noStream(req.Name)
	}
	s := shard.Stream{Table: t.Shards, TopicID: t.ID, Retention: e.retention(t), MaxBatchBytes: e.cfg.MaxBatchBytes(t.ID)}
	if e.sharesOffsets(t) {
		s.SourceID = t.Mirror.SourceID
	}
	if s.Table == nil {
		// The incarnation stands for the creation time, which tells the sequence numbers of a recreated topic apart.
		s.Table, s.Plain = shard.New(len(t.Partitions), false, t.Incarnation), true
	}
	return s, nil
}

func (e *Engine) retention(t *metadata.Topic) time.Duration {
	if c := e.route.Metadata.Latest().TopicConfig(t, e.route.ID); c.Deletes {
		return c.RetentionAge
	}
	return -1
}

// AlterStream implements shard.Operations.
func (e *Engine) AlterStream(ctx context.Context, req shard.AlterRequest) (struct{}, error) {
	return struct{}{}, e.route.ChangeWith(ctx, func(s *metadata.State) (metadata.Command, error) {
		t := s.Topic(req.Name)
		switch {
		case t == nil || t.Internal:
			return nil, noStream(req.Name)
		case t.Shards == nil:
			return nil, api.Errorf(api.CodeInvalidRequest,
				"topic %q was not created as a stream, so it cannot be resharded", t.Name)
		case t.ReadOnly():
			return nil, api.Errorf(api.CodeInvalidRequest, "stream %q cannot be changed while it is a mirror", t.Name)
		case t.Shards.Updating() || t.Shards.Copied:
			return nil, api.Errorf(api.CodeReassignmentInProgress,
				"stream %q is being resharded: try again when it is active", t.Name)
		case req.Action == shard.SetMode:
			return setShards(t, t.Shards.WithOnDemand(req.OnDemand)), nil
		}
		p, err := plan(t.Shards, req)
		if err != nil || p.Empty() {
			return nil, err
		}
		return e.begin(ctx, t, p)
	})
}

func plan(t *shard.Table, req shard.AlterRequest) (*shard.Plan, error) {
	switch p := t.Plan(); {
	case req.Action == shard.Split:
		return p, p.Split(req.Shard, req.At)
	case req.Action == shard.Merge:
		return p, p.Merge(req.Shard, req.Adjacent)
	case t.OnDemand:
		return nil, api.Errorf(api.CodeInvalidRequest, "stream %q is on-demand, and sets its own shard count", req.Name)
	default:
		return p, p.Resize(req.Count)
	}
}

func setShards(t *metadata.Topic, next *shard.Table) *metadata.SetShards {
	return &metadata.SetShards{ID: t.ID, Table: *next,
		Grow: metadata.GrowTopic{Name: t.Name, From: int32(len(t.Partitions))}}
}

// begin returns the command of a change's first step.
func (e *Engine) begin(ctx context.Context, t *metadata.Topic, p *shard.Plan) (metadata.Command, error) {
	state := e.route.Metadata.Latest()
	if t.ReadOnly() || state.TopicConfig(t, e.route.ID).Queue.Enabled {
		return nil, api.Errorf(api.CodeInvalidRequest, "stream %q cannot be resharded while it is a mirror or a queue",
			t.Name)
	}
	next, more, err := p.Begin(len(t.Partitions))
	if err != nil {
		return nil, err
	}
	cmd := setShards(t, next)
	if more > 0 {
		cmd.Grow.Assignment, err = e.cfg.Place(ctx, t, int32(more))
	}
	return cmd, err
}
