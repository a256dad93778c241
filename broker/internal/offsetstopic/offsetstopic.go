// Package offsetstopic is what the Kafka listener knows of __consumer_offsets. The partitions of that topic hold the
// coordinators' commands, which no client can read. These operations serve a read-only view of the groups in Kafka's
// format instead. Package offsetsservice implements them.
//
// Requests name the topic like any other. So a tenant's request arrives with the tenant's prefix, which selects both
// the ACLs and the groups.
package offsetstopic

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Name is the topic's name, in every tenant.
const Name = "__consumer_offsets"

// Operations read the topic. Only the leader of a partition serves its offsets and records.
type Operations interface {
	// DescribeOffsetsTopic reports the topic as unknown before it is created, and below feature.OffsetsTopic.
	DescribeOffsetsTopic(context.Context, DescribeRequest) (api.TopicMetadata, error)
	ListOffsetsTopic(context.Context, ListRequest) (api.ListedOffset, error)
	// FetchOffsetsTopic returns one result for each partition, as soon as any has records or an error.
	FetchOffsetsTopic(context.Context, FetchRequest) ([]api.FetchResult, error)
}

// The entries of Operations.
var (
	OpDescribe = ops.Declare(Operations.DescribeOffsetsTopic, &ops.Op{Name: "DescribeOffsetsTopic",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Check: ops.Filter, Narrow: narrowDescribe,
		Hide: hideTopic, Tenant: ops.InArg | ops.InResult, Uncounted: true})
	OpList = ops.Declare(Operations.ListOffsetsTopic, &ops.Op{Name: "ListOffsetsTopic",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Tenant: ops.InArg})
	OpFetch = ops.Declare(Operations.FetchOffsetsTopic, &ops.Op{Name: "FetchOffsetsTopic",
		Resource: api.ResourceTopic, Permission: api.OpRead, Check: ops.Twice, Tenant: ops.InArg | ops.InResult,
		Quota: ops.FetchBytes})
)

func narrowDescribe(g ops.Guard) {
	req := g.Arg.(*DescribeRequest)
	req.Create = req.Create && g.May(api.OpDescribe, api.ResourceTopic, req.Topic)
}

// hideTopic records no refusal, because each request for all topics asks for this one.
func hideTopic(g ops.Guard) {
	if name := g.Arg.(*DescribeRequest).Topic; !g.May(api.OpDescribe, api.ResourceTopic, name) {
		*g.Result.(*api.TopicMetadata) = api.TopicMetadata{Name: name, Denied: true}
	}
}

// Ref names the topic. Topic is Name when a listener makes the request.
type Ref struct{ Topic string }

// Target names the resource for ACLs.
func (r Ref) Target() string { return r.Topic }

// Translate implements tenancy.Translatable, also for the requests that embed a Ref.
func (r *Ref) Translate(t *tenancy.Translator) { t.Name(&r.Topic) }

// DescribeRequest asks for the topic's partitions and their leaders.
type DescribeRequest struct {
	Ref
	Create bool // the topic is created if no group has needed it yet
}

// ListRequest asks for the offset at a position.
type ListRequest struct {
	Ref
	Partition int32
	Position  api.Position
}

// FetchRequest asks for records. The first batch is returned even if it exceeds a limit.
type FetchRequest struct {
	Ref
	Partitions []FetchPartition
	MaxBytes   int
	MaxWait    time.Duration
}

// FetchPartition is one partition of a FetchRequest.
type FetchPartition struct {
	Partition int32
	Offset    record.Offset
	MaxBytes  int
}
