package kinesis

import (
	"context"
	"reflect"

	"github.com/flotilla-log/flotilla/broker/api"
)

const targetPrefix = "Kinesis_20131202."

// handler sends the response to a valid request, or returns an error.
type handler func(context.Context, *call) error

type operation struct {
	uses  api.Usage
	parse func(e *encoding, body []byte) (handler, error)
}

var operations = map[string]operation{
	"CreateStream":          define(api.UsesMutations, (*call).createStream),
	"DeleteStream":          define(api.UsesMutations, (*call).deleteStream),
	"ListStreams":           define(api.UsesTime, (*call).listStreams),
	"DescribeStream":        define(api.UsesTime, (*call).describeStream),
	"DescribeStreamSummary": define(api.UsesTime, (*call).describeStreamSummary),
	"DescribeLimits":        define(api.UsesTime, (*call).describeLimits),

	"IncreaseStreamRetentionPeriod": define(api.UsesTime, (*call).increaseRetention),
	"DecreaseStreamRetentionPeriod": define(api.UsesTime, (*call).decreaseRetention),
	"UpdateMaxRecordSize":           define(api.UsesTime, (*call).updateMaxRecordSize),
	"UpdateStreamMode":              define(api.UsesTime, (*call).updateStreamMode),
	"EnableEnhancedMonitoring":      define(api.UsesTime, (*call).enableMonitoring),
	"DisableEnhancedMonitoring":     define(api.UsesTime, (*call).disableMonitoring),

	"ListShards":       define(api.UsesTime, (*call).listShards),
	"SplitShard":       define(api.UsesMutations, (*call).splitShard),
	"MergeShards":      define(api.UsesMutations, (*call).mergeShards),
	"UpdateShardCount": define(api.UsesMutations, (*call).updateShardCount),

	"PutRecord":        define(api.UsesProduce, (*call).putRecord),
	"PutRecords":       define(api.UsesProduce, (*call).putRecords),
	"GetShardIterator": define(api.UsesTime, (*call).getShardIterator),
	"GetRecords":       define(api.UsesFetch, (*call).getRecords),
	"SubscribeToShard": define(api.UsesFetch, (*call).subscribeToShard),

	"RegisterStreamConsumer":   define(api.UsesTime, (*call).registerConsumer),
	"DeregisterStreamConsumer": define(api.UsesTime, (*call).deregisterConsumer),
	"DescribeStreamConsumer":   define(api.UsesTime, (*call).describeConsumer),
	"ListStreamConsumers":      define(api.UsesTime, (*call).listConsumers),

	"AddTagsToStream":      define(api.UsesTime, (*call).addTags),
	"RemoveTagsFromStream": define(api.UsesTime, (*call).removeTags),
	"ListTagsForStream":    define(api.UsesTime, (*call).listTags),
	"TagResource":          define(api.UsesTime, (*call).addTags),
	"UntagResource":        define(api.UsesTime, (*call).removeTags),
	"ListTagsForResource":  define(api.UsesTime, (*call).listTags),
}

func define[R any](uses api.Usage, run func(*call, context.Context, *R) error) operation {
	return operation{uses, func(e *encoding, body []byte) (handler, error) {
		req := new(R)
		if err := e.unmarshal(body, req); err != nil {
			return nil, serialization.errorf("The request cannot be read: %.200v", err)
		}
		return func(ctx context.Context, c *call) error { return run(c, ctx, req) }, validate(reflect.ValueOf(req))
	}}
}
