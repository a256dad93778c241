package keyservice

import (
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/keyhash"
)

// scanBytes is the size of one read of VerifyPlacement.
const scanBytes = 4 << 20

// placement refuses a batch with a key that lookups would search in another partition.
type placement struct {
	topic       *metadata.Topic
	partitioner string
	partition   int32
	next        partition.Check // may be nil
	service     *Service
	err         error
}

// placementOf returns nil if the partition takes any key.
func placementOf(t *metadata.Topic, p int32) *placement {
	if rule := t.KeyPartitioner(); rule != "" && rule != keyhash.Manual && len(t.Partitions) > 1 {
		return &placement{topic: t, partitioner: rule, partition: p}
	}
	return nil
}

// CheckPlacement adds the topic's partitioner to the check of one batch. Both next and the result may be nil.
func (s *Service) CheckPlacement(t *metadata.Topic, p int32, next partition.Check) partition.Check {
	c := placementOf(t, p)
	if c == nil {
		return next
	}
	c.next, c.service = next, s
	return c
}

// accepts is true for an empty key, which librdkafka sends to any partition, and which cannot be looked up.
func (c *placement) accepts(key []byte) bool {
	return len(key) == 0 || keyhash.Partition(c.partitioner, key, int32(len(c.topic.Partitions))) == c.partition
}

func (c *placement) Visit(index int32, key, value []byte, headers record.RawHeaders) {
	if c.err == nil && !c.accepts(key) {
		c.err = &record.RejectedError{Records: []record.Rejection{
			{Index: index, Reason: misplaced(c.topic, key, c.partition) + ": use that partitioner in the producer"}}}
	}
	if c.next != nil {
		c.next.Visit(index, key, value, headers)
	}
}

func (c *placement) Finish(ctx context.Context) (again bool, _ error) {
	if c.err != nil { // librdkafka does not show the reason to the application
		c.service.rejections.Do(func() {
			c.service.route.Logger.Info("rejected a key in the wrong partition", "topic", c.topic.Name, "error", c.err)
		})
	}
	if c.err != nil || c.next == nil {
		return false, c.err
	}
	return c.next.Finish(ctx)
}

func misplaced(t *metadata.Topic, key []byte, p int32) string {
	return fmt.Sprintf("the key belongs in partition %d, not %d, because of %s=%s", t.PartitionForKey(key), p,
		metadata.KeyPartitioner, t.KeyPartitioner())
}

// VerifyPlacement reads a topic, and returns CodeInvalidConfig if a stored key contradicts its settings. verified holds
// the offsets that earlier calls have reached with the same partitioner and partition count.
func (s *Service) VerifyPlacement(
	ctx context.Context, t *metadata.Topic, verified map[api.PartitionID]record.Offset,
) (err error) {
	for _, p := range t.Partitions {
		if c, id := placementOf(t, p.Partition), api.PartitionID(p.Group); c != nil && err == nil {
			verified[id], err = s.scan(ctx, c, verified[id])
		}
	}
	return err
}

func (s *Service) scan(ctx context.Context, c *placement, from record.Offset) (record.Offset, error) {
	tp := api.TopicPartition{Topic: c.topic.Name, Partition: c.partition}
	end, err := s.log.ListOffsetAnywhere(ctx, tp, api.Position{Kind: api.PositionLatest})
	for err == nil && from < end.Offset {
		var read api.FetchResult
		read, err = s.log.FetchAnywhere(ctx, api.FetchAnywhereRequest{TopicPartition: tp, Offset: from, MaxBytes: scanBytes})
		if e, ok := errors.AsType[*api.Error](err); ok && e.Code == api.CodeOffsetOutOfRange && e.LogStart > from {
			from, err = e.LogStart, nil
		} else if err == nil {
			from, err = max(from, read.Next), anywhere.Records(&read, from, c.verify)
		}
	}
	return from, s.route.Error(err, &tp)
}

func (c *placement) verify(r *record.Record) error {
	if c.accepts(r.Key) {
		return nil
	}
	return api.Errorf(api.CodeInvalidConfig, "lookups would miss the record at offset %d: %s. Set the partitioner that "+
		"the producers use, or manual, or copy the records to a new topic", r.Offset, misplaced(c.topic, r.Key, c.partition))
}
