// Package stream serves the queues that are streams: plain topics, which each consumer reads from an offset.
package stream

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Config is what a Service needs. All of it is required.
type Config struct {
	Route *route.Router
	Log   api.Anywhere
}

// Service reads streams for the clients of one broker.
type Service struct {
	cfg   Config
	route *route.Router
}

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg, route: cfg.Route} }

// topicOf returns the topic of a stream, or nil if it is deleted or not known here yet.
func (s *Service) topicOf(q *mq.Queue) *metadata.Topic {
	if t := s.route.Metadata.Latest().Topic(q.Topic); t != nil && t.ID == q.TopicID {
		return t
	}
	return nil
}

func errNoStream(n mq.Name) error {
	return mq.Refuse(mq.NotFound, "no queue '%s' in vhost '%s'", n.Name, n.VHost)
}

// offsets looks a position up in each partition of a topic.
func (s *Service) offsets(ctx context.Context, t *metadata.Topic, at api.Position) ([]record.Offset, error) {
	out := make([]record.Offset, len(t.Partitions))
	var g panics.Group
	g.SetLimit(lookupsMax)
	for p := range out {
		g.Go(func() error {
			found, err := s.cfg.Log.ListOffsetAnywhere(ctx, api.TopicPartition{Topic: t.Name, Partition: int32(p)}, at)
			out[p] = found.Offset
			return err
		})
	}
	return out, g.Wait()
}
