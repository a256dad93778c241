package shard

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Operations are the broker's operations on streams. Front ends call them through package streams.
type Operations interface {
	DescribeStream(context.Context, DescribeRequest) (Stream, error)
	// AlterStream returns once the change is decided. The stream is Updating until the controller has finished it.
	AlterStream(context.Context, AlterRequest) (struct{}, error)
}

// Streams are created, written and read by the operations of topics.
var (
	OpDescribeStream = ops.Declare(Operations.DescribeStream, &ops.Op{Name: "DescribeStream",
		Resource: api.ResourceTopic, Permission: api.OpDescribe, Tenant: ops.InArg, Uncounted: true})
	OpAlterStream = ops.Declare(Operations.AlterStream, &ops.Op{Name: "AlterStream",
		Resource: api.ResourceTopic, Permission: api.OpAlter, Tenant: ops.InArg,
		Quota: ops.Mutations, Mutations: func(c *ops.Call) int {
			req := c.Arg.(*AlterRequest)
			if req.Action == Split {
				return 2
			}
			return min(max(1, req.Count), OpenMax)
		},
		Audited: true, Audit: func(c *ops.Call) ops.Event {
			req := c.Arg.(*AlterRequest)
			return ops.Event{Details: ops.Details{"action": req.Action, "shard": req.Shard, "adjacent": req.Adjacent,
				"at": req.At.String(), "count": req.Count, "on_demand": req.OnDemand}}
		}})
)

// Stream is a topic as a stream.
type Stream struct {
	*Table
	Name    string // as the caller knows it; package streams sets it
	TopicID [16]byte
	// SourceID is the topic's ID in the other cluster of its mirror. It is zero after a failover.
	SourceID [16]byte
	// Plain marks a topic that was not created as a stream. Its partitions are shards with equal ranges.
	Plain         bool
	Retention     time.Duration // below 0: no limit
	MaxBatchBytes int
}

// HasID reports whether an ID is that of the stream's topic, in this cluster or in the other one of its mirror.
func (s *Stream) HasID(id [16]byte) bool {
	return id == s.TopicID || id == s.SourceID && id != [16]byte{}
}

// DescribeRequest names a stream.
type DescribeRequest struct {
	Name string
	// Current first brings the broker's metadata up to date, if a quorum answers.
	Current bool
}

// Target returns the topic.
func (r DescribeRequest) Target() string { return r.Name }

// Translate implements tenancy.Translatable.
func (r *DescribeRequest) Translate(t *tenancy.Translator) { t.Name(&r.Name) }

// Action is a kind of AlterRequest.
type Action string

// The actions, with the fields that they use.
const (
	Split   Action = "split"  // Shard, At
	Merge   Action = "merge"  // Shard, Adjacent
	Resize  Action = "resize" // Count
	SetMode Action = "mode"   // OnDemand
)

// AlterRequest changes the shards of a stream, or its mode.
type AlterRequest struct {
	Name            string
	Action          Action
	Shard, Adjacent ID
	At              Key
	Count           int
	OnDemand        bool
}

// Target returns the topic.
func (r AlterRequest) Target() string { return r.Name }

// Translate implements tenancy.Translatable.
func (r *AlterRequest) Translate(t *tenancy.Translator) { t.Name(&r.Name) }
