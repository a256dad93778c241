package stream

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/record"
)

// lookupsMax limits the concurrent lookups of offsets for one request.
const lookupsMax = 16

// Statuses counts the retained messages of streams. Like RabbitMQ, it reports them as ready.
func (s *Service) Statuses(ctx context.Context, streams []*mq.Queue) []mq.QueueStatus {
	ctx, cancel := s.route.Deadline(ctx)
	defer cancel()
	out := make([]mq.QueueStatus, len(streams))
	var g panics.Group
	g.SetLimit(lookupsMax)
	for i, q := range streams {
		out[i] = mq.QueueStatus{Queue: *q, Leader: api.NoBroker, Down: true}
		g.Go(func() error { return s.count(ctx, &out[i]) })
	}
	if err := g.Wait(); err != nil {
		s.route.Logger.Debug("counting the messages of a stream", "error", err)
	}
	return out
}

func (s *Service) count(ctx context.Context, status *mq.QueueStatus) error {
	t := s.topicOf(&status.Queue)
	if t == nil {
		return errNoStream(status.Name)
	}
	first, err := s.offsets(ctx, t, api.Position{Kind: api.PositionEarliest})
	if err != nil {
		return err
	}
	end, err := s.offsets(ctx, t, api.Position{Kind: api.PositionLatest})
	if err != nil {
		return err
	}
	for p := range first {
		status.Ready += int64(max(end[p]-first[p], record.Offset(0)))
	}
	status.Leader, status.Down = s.route.Leader(t.Partitions[0]), false
	return nil
}
