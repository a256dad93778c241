package stream

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// lookupsMax limits the concurrent lookups of offsets for one request.
	lookupsMax = 16
	// markersMax is the number of transaction markers at the end of a partition that mq.StartLast looks behind.
	markersMax = 8
)

func (s *Service) openCursor(ctx context.Context, q *mq.Queue, req mq.Consume) (*cursor, error) {
	filter, err := mq.ParseSelector(req.Selector)
	if err != nil {
		return nil, err
	}
	t, o := s.topicOf(q), *req.Stream
	if t == nil {
		return nil, errNoStream(q.Name)
	}
	if o.Start == mq.StartAge {
		o.Start, o.At = mq.StartTime, max(time.Now().UnixMilli()-o.At, 0)
	}
	c := &cursor{service: s, queue: q, options: o, selector: filter}
	if o.Partition != nil {
		if int(*o.Partition) >= len(t.Partitions) {
			return nil, mq.Refuse(mq.PreconditionFailed, "invalid arg '%s': stream '%s' has %d partitions",
				mq.StreamPartitionHeader, q.Name.Name, len(t.Partitions))
		}
		c.positions = []position{{partition: *o.Partition}}
	}
	c.grow(t)
	var g panics.Group
	g.SetLimit(lookupsMax)
	for i := range c.positions {
		p := &c.positions[i]
		g.Go(func() (err error) {
			p.next, err = s.start(ctx, api.TopicPartition{Topic: q.Topic, Partition: p.partition}, o)
			return err
		})
	}
	return c, g.Wait()
}

// start returns the offset at which a consumer begins. An offset beyond the end selects the end. The first fetch
// corrects one that precedes the partition's start.
func (s *Service) start(ctx context.Context, tp api.TopicPartition, o mq.StreamOptions) (record.Offset, error) {
	if o.Start == mq.StartFirst {
		return s.offset(ctx, tp, api.PositionEarliest)
	}
	end, err := s.offset(ctx, tp, api.PositionLatest) // first, so that no message is skipped that arrives meanwhile
	switch {
	case err != nil, o.Start == mq.StartNext:
		return end, err
	case o.Start == mq.StartOffset:
		return min(max(record.Offset(o.At), 0), end), nil
	case o.Start == mq.StartLast:
		return s.lastBatch(ctx, tp, end)
	}
	found, err := s.cfg.Log.ListOffsetAnywhere(ctx, tp,
		api.Position{Kind: api.PositionTimestamp, Timestamp: max(o.At, 0), Isolation: record.ReadCommitted})
	if found.Offset < 0 {
		return end, err
	}
	return found.Offset, err
}

func (s *Service) offset(ctx context.Context, tp api.TopicPartition, kind api.PositionKind) (record.Offset, error) {
	found, err := s.cfg.Log.ListOffsetAnywhere(ctx, tp, api.Position{Kind: kind, Isolation: record.ReadCommitted})
	return found.Offset, err
}

// lastBatch returns the first offset of the last batch with messages. A batch is what RabbitMQ calls a chunk.
func (s *Service) lastBatch(ctx context.Context, tp api.TopicPartition, end record.Offset) (record.Offset, error) {
	first, err := s.offset(ctx, tp, api.PositionEarliest)
	if err != nil {
		return 0, err
	}
	g := gate{memory: s.memory}
	defer g.close()
	if !g.Enter(ctx, 0) {
		return 0, s.route.Error(ctx.Err(), nil)
	}
	read := anywhere.ReadFunc(ctx, s.cfg.Log, tp)
	gaps, err := record.FindGaps(first, end, read)
	if err != nil {
		return 0, err
	}
	for range markersMax + 1 {
		h, found, err := gaps.LastBatch(first, end, read)
		if !found {
			return end, err
		}
		end = h.BaseOffset
		if !h.Attributes.IsControl() {
			break
		}
	}
	return end, nil
}
