// Package streamsgroup is the contract of streams groups, the rebalance protocol of Kafka Streams (KIP-1071). The group
// coordinator in package group implements it.
//
// The members of a streams group send the application's topology. Its subtopologies run as tasks: task n of a
// subtopology reads partition n of each of its input topics. The coordinator assigns each task to one member as an
// active task, and to members of other processes as standby tasks, which keep copies of its state.
//
//	operations.go  the calls, and their permissions
//	messages.go    their requests and results
//	topology.go    the topology, and its validation
//	plan.go        the tasks and internal topics that follow from a topology and from the cluster's topics
//	sticky.go      the assignor
package streamsgroup

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// Type is the group type and the protocol type of streams groups.
const Type = "streams"

// Operations are served by the group's coordinator. Other brokers return api.CodeNotCoordinator.
type Operations interface {
	// StreamsHeartbeat returns api.CodeInvalidTopic for an invalid topology, and api.CodeUnknownGroup for a group of
	// another type. Its other errors are those of api.Groups' ConsumerHeartbeat. It creates no topics: the caller
	// creates Reply.Missing with its own permissions.
	StreamsHeartbeat(context.Context, Heartbeat) (Reply, error)
	// DescribeStreamsGroup returns api.CodeUnknownGroup also for a group of another type.
	DescribeStreamsGroup(ctx context.Context, group string) (Description, error)
}

// The entries of Operations.
var (
	OpHeartbeat = ops.Declare(Operations.StreamsHeartbeat, &ops.Op{Name: "StreamsHeartbeat",
		Resource: api.ResourceGroup, Permission: api.OpRead, Check: ops.Twice, Also: checkTopics,
		Tenant: ops.InArg | ops.InResult})
	OpDescribe = ops.Declare(Operations.DescribeStreamsGroup, &ops.Op{Name: "DescribeStreamsGroup",
		Resource: api.ResourceGroup, Permission: api.OpDescribe, Hide: hideTopology, Tenant: ops.InArg | ops.InResult})
)

// Beat calls StreamsHeartbeat through the interceptors of b.
func Beat(ctx context.Context, b api.Broker, req Heartbeat) (Reply, error) {
	return ops.Invoke(ctx, b, OpHeartbeat, Operations.StreamsHeartbeat, req)
}

// Describe calls DescribeStreamsGroup through the interceptors of b.
func Describe(ctx context.Context, b api.Broker, group string) (Description, error) {
	return ops.Invoke(ctx, b, OpDescribe, Operations.DescribeStreamsGroup, group)
}

// checkTopics requires that a joining member may describe all topics of its topology.
func checkTopics(g ops.Guard) error {
	topology := g.Arg.(*Heartbeat).Topology
	if topology == nil {
		return nil
	}
	for _, name := range topology.Topics() {
		if err := g.Topic(api.OpDescribe, name); err != nil {
			return err
		}
	}
	return nil
}

// hideTopology refuses the whole description if the caller may not describe one of the topics. The error does not name
// that topic.
func hideTopology(g ops.Guard) {
	for _, name := range g.Result.(*Description).Topology.Topics() {
		if !g.May(api.OpDescribe, api.ResourceTopic, name) {
			g.Fail(api.Errorf(api.CodeTopicNotAuthorized, "the group uses topics that %s may not describe", g.Who.Principal))
			return
		}
	}
}
