package topics

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
)

// extentsWait bounds the wait for leaders, so that one offline partition does not delay the figures of all topics.
const extentsWait = 2 * time.Second

// MeasureTopics implements listing.Measurer.
func (ts *Topics) MeasureTopics(ctx context.Context, req listing.MeasureRequest) ([]listing.Extent, error) {
	if len(req.Topics) > listing.MeasuredMax {
		return nil, api.Errorf(api.CodeInvalidRequest, "a request can name at most %d topics", listing.MeasuredMax)
	}
	s := ts.route.Metadata.Latest()
	var partitions []*metadata.Partition
	for _, name := range req.Topics {
		if t := s.Topic(name); t != nil {
			partitions = append(partitions, t.Partitions...)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, extentsWait)
	defer cancel()
	statuses := ts.route.Statuses(ctx, partitions)
	extents := make([]listing.Extent, len(req.Topics))
	for i, name := range req.Topics {
		t := s.Topic(name)
		if t == nil {
			extents[i] = listing.UnknownExtent()
			continue
		}
		extents[i] = extentOf(statuses[:len(t.Partitions)])
		extents[i].ID, extents[i].RetentionMs = t.ID, listing.Forever
		if c := s.TopicConfig(t, ts.route.ID); c.Deletes && c.RetentionAge >= 0 {
			extents[i].RetentionMs = c.RetentionAge.Milliseconds()
		}
		statuses = statuses[len(t.Partitions):]
	}
	return extents, nil
}

// extentOf adds up the partitions of one topic.
func extentOf(statuses []replicas.Status) (e listing.Extent) {
	for partition, s := range statuses {
		if !s.Leads {
			return listing.UnknownExtent()
		}
		records := s.Gaps.Distance(s.LogStart, s.HighWatermark)
		e.Records += records
		e.Bytes += s.Bytes
		if records > 0 {
			e.Starts = append(e.Starts, listing.Start{Partition: int32(partition), Offset: s.LogStart})
		}
	}
	return e
}
