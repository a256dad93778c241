package kinesis

import (
	"cmp"
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
)

const provisioned, onDemand = "PROVISIONED", "ON_DEMAND"

type modeDetails struct {
	StreamMode string `is:"mode"`
}

type createRequest struct {
	StreamName                 string            `is:"name"`
	ShardCount                 *int              `is:"shardCount"`
	MaxRecordSizeInKiB         *int              `is:"recordKiB"`
	RecordDistributionStrategy *string           `is:"strategy"`
	Tags                       map[string]string `is:"firstTags"`
	StreamModeDetails          *modeDetails
}

func (c *call) createStream(ctx context.Context, req *createRequest) error {
	mode := value(req.StreamModeDetails).StreamMode
	if mode == provisioned && req.ShardCount == nil || mode == onDemand && req.ShardCount != nil {
		return invalidArgument.errorf("A provisioned stream needs a ShardCount, and an on-demand stream takes none.")
	}
	create := streams.CreateRequest{
		Name: req.StreamName, Shards: value(req.ShardCount), OnDemand: req.ShardCount == nil,
		Settings: recordSizeSetting(cmp.Or(value(req.MaxRecordSizeInKiB), defaultRecordKiB)),
	}
	if len(req.Tags) > 0 {
		if err := checkTags(req.Tags); err != nil {
			return err
		}
		create.Objects = []api.ObjectWrite{streamKind.Put("", resource{Tags: req.Tags})}
	}
	return c.done(streams.Create(ctx, c.broker, create))
}

type deleteRequest struct {
	streamRef
	EnforceConsumerDeletion bool
}

func (c *call) deleteStream(ctx context.Context, req *deleteRequest) error {
	s, err := c.current(ctx, req.streamRef)
	if err != nil {
		return err
	}
	if !req.EnforceConsumerDeletion {
		if consumers, err := c.consumersOf(ctx, s); err != nil {
			return err
		} else if len(consumers) > 0 {
			return inUse.errorf("Stream %s has consumers: deregister them, or set EnforceConsumerDeletion.", s.Name)
		}
	}
	return c.done(c.broker.DeleteTopic(ctx, api.DeleteTopicRequest{Name: s.Name, ID: s.TopicID}))
}

// allStreams returns the topics that were created as streams and that the caller may see, by name.
func (c *call) allStreams(ctx context.Context) ([]*streams.Stream, error) {
	c.broker.SyncMetadata(ctx) // without a quorum, the local copy is listed
	return streams.List(ctx, c.broker)
}

type listStreamsRequest struct {
	ExclusiveStartStreamName *string `is:"name"`
	Limit                    *int    `is:"limit"`
	NextToken                *string `is:"token"`
}

func (c *call) listStreams(ctx context.Context, req *listStreamsRequest) (err error) {
	t := token{Use: forStreams, After: value(req.ExclusiveStartStreamName)}
	if req.NextToken != nil {
		if t, err = parseToken(*req.NextToken, forStreams, c.now()); err != nil {
			return err
		}
	}
	list, err := c.allStreams(ctx)
	if err != nil {
		return err
	}
	name := func(s *streams.Stream) string { return s.Name }
	list, t.After = page(list, name, t.After, cmp.Or(value(req.Limit), 100))
	return c.okPage(object{
		"StreamNames": each(list, name), "StreamSummaries": each(list, c.summary), "HasMoreStreams": t.After != "",
	}, t)
}

// describeLimits reports the limits as unbounded, because those of Flotilla are per stream, broker and tenant.
func (c *call) describeLimits(ctx context.Context, _ *struct{}) error {
	all, err := c.allStreams(ctx)
	if err != nil {
		return err
	}
	var open, scaling int
	for _, s := range all {
		if open += len(s.Open()); s.OnDemand {
			scaling++
		}
	}
	return c.ok(object{"OpenShardCount": open, "ShardLimit": 1_000_000,
		"OnDemandStreamCount": scaling, "OnDemandStreamCountLimit": 1_000_000})
}

func (c *call) summary(s *streams.Stream) object {
	status, mode := "ACTIVE", provisioned
	if s.Updating() {
		status = "UPDATING"
	}
	if s.OnDemand {
		mode = onDemand
	}
	return object{"StreamName": s.Name, "StreamARN": c.streamARN(s.Name), "StreamStatus": status,
		"StreamModeDetails": modeDetails{mode}, "StreamCreationTimestamp": millis(s.CreatedMs)}
}

// description shows no consumers and metrics to a caller who may not read the topic's settings.
func (c *call) description(ctx context.Context, s *streams.Stream) (d object, consumers int, err error) {
	objects, err := c.objects(ctx, s.Name)
	if err != nil && kindOf(err) != accessDenied {
		return nil, 0, err
	}
	own, err := streamKind.Get(objects, "")
	if err != nil {
		return nil, 0, err
	}
	d = c.summary(s)
	d["RetentionPeriodHours"], d["EncryptionType"] = retentionHours(s), "NONE"
	d["EnhancedMonitoring"] = []object{{"ShardLevelMetrics": append([]string{}, own.Value.Metrics...)}}
	list, err := consumerKind.List(objects)
	return d, len(list), err
}

type describeRequest struct {
	streamRef
	Limit                 *int    `is:"limit"`
	ExclusiveStartShardId *string `is:"name"`
}

func (c *call) describeStream(ctx context.Context, req *describeRequest) error {
	s, err := c.current(ctx, req.streamRef)
	if err != nil {
		return err
	}
	d, _, err := c.description(ctx, s)
	if err != nil {
		return err
	}
	list, last := shardPage(s, s.Shards, value(req.ExclusiveStartShardId), cmp.Or(value(req.Limit), 100))
	d["Shards"], d["HasMoreShards"] = list, last != ""
	return c.ok(object{"StreamDescription": d})
}

func (c *call) describeStreamSummary(ctx context.Context, req *streamRef) error {
	s, err := c.current(ctx, *req)
	if err != nil {
		return err
	}
	d, consumers, err := c.description(ctx, s)
	if err != nil {
		return err
	}
	d["OpenShardCount"], d["ConsumerCount"], d["MaxRecordSizeInKiB"] = len(s.Open()), consumers, recordBytesMax(s)>>10
	return c.ok(object{"StreamDescriptionSummary": d})
}
