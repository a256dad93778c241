package kinesis

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
)

const (
	retentionHoursMin, retentionHoursMax = 24, 365 * 24

	defaultRecordKiB = 1024
	// batchOverhead is the room in max.message.bytes for the longest partition key and the headers of a batch.
	batchOverhead = 1200
)

func recordBytesMax(s *streams.Stream) int { return max(0, s.MaxBatchBytes-batchOverhead) }

func recordSizeSetting(kib int) map[string]string {
	return map[string]string{"max.message.bytes": strconv.Itoa(kib<<10 + batchOverhead)}
}

func (c *call) set(ctx context.Context, s *streams.Stream, settings map[string]string) error {
	_, err := c.broker.AlterTopic(ctx, api.AlterTopicRequest{Name: s.Name, Set: settings})
	return err
}

type recordSizeRequest struct {
	streamRef
	MaxRecordSizeInKiB int `is:"recordKiB"`
}

func (c *call) updateMaxRecordSize(ctx context.Context, req *recordSizeRequest) error {
	s, err := c.current(ctx, req.streamRef)
	if err != nil {
		return err
	}
	return c.done(c.set(ctx, s, recordSizeSetting(req.MaxRecordSizeInKiB)))
}

// retentionHours rounds up, so that an increase never shortens the retention.
func retentionHours(s *streams.Stream) int {
	if s.Retention < 0 {
		return math.MaxInt32
	}
	return int(math.Ceil(s.Retention.Hours()))
}

type retentionRequest struct {
	streamRef
	RetentionPeriodHours int `is:"positive"`
}

func (c *call) increaseRetention(ctx context.Context, req *retentionRequest) error {
	return c.changeRetention(ctx, req, +1, "DecreaseStreamRetentionPeriod")
}

func (c *call) decreaseRetention(ctx context.Context, req *retentionRequest) error {
	return c.changeRetention(ctx, req, -1, "IncreaseStreamRetentionPeriod")
}

func (c *call) changeRetention(ctx context.Context, req *retentionRequest, direction int, opposite string) error {
	hours := req.RetentionPeriodHours
	s, err := c.current(ctx, req.streamRef)
	switch {
	case err != nil:
		return err
	case hours < retentionHoursMin || hours > retentionHoursMax:
		return invalidArgument.errorf("The retention period must be from %d to %d hours.",
			retentionHoursMin, retentionHoursMax)
	case cmp.Compare(retentionHours(s), hours) == direction:
		return invalidArgument.errorf("The retention period of %s is %d hours: use %s.", s.Name, retentionHours(s), opposite)
	}
	return c.done(c.set(ctx, s, map[string]string{"retention.ms": fmt.Sprint(int64(hours) * time.Hour.Milliseconds())}))
}

type modeRequest struct {
	streamRef
	StreamModeDetails modeDetails
}

func (c *call) updateStreamMode(ctx context.Context, req *modeRequest) error {
	s, err := c.current(ctx, req.streamRef)
	if err != nil {
		return err
	}
	return c.done(streams.SetOnDemand(ctx, c.broker, s.Name, req.StreamModeDetails.StreamMode == onDemand))
}

// shardMetrics can be switched on and off. The choice is stored for provisioning tools, and has no effect.
var shardMetrics = []string{"IncomingBytes", "IncomingRecords", "OutgoingBytes", "OutgoingRecords",
	"WriteProvisionedThroughputExceeded", "ReadProvisionedThroughputExceeded", "IteratorAgeMilliseconds"}

type monitoringRequest struct {
	streamRef
	ShardLevelMetrics []string `is:"metrics"`
}

func (c *call) enableMonitoring(ctx context.Context, req *monitoringRequest) error {
	return c.changeMonitoring(ctx, req, true)
}

func (c *call) disableMonitoring(ctx context.Context, req *monitoringRequest) error {
	return c.changeMonitoring(ctx, req, false)
}

func (c *call) changeMonitoring(ctx context.Context, req *monitoringRequest, enable bool) error {
	name, err := req.name()
	if err != nil {
		return err
	}
	result := object{"StreamName": name, "StreamARN": c.streamARN(name)}
	err = c.update(ctx, resourceName{stream: name}, func(r *resource) error {
		before := append([]string{}, r.Metrics...)
		r.Metrics = slices.DeleteFunc(slices.Clone(shardMetrics), func(metric string) bool {
			if slices.Contains(req.ShardLevelMetrics, metric) || slices.Contains(req.ShardLevelMetrics, "ALL") {
				return !enable
			}
			return !slices.Contains(before, metric)
		})
		result["CurrentShardLevelMetrics"], result["DesiredShardLevelMetrics"] = before, r.Metrics
		return nil
	})
	if err != nil {
		return err
	}
	return c.ok(result)
}
