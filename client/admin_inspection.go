package client

import (
	"context"
	"slices"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// deadLetterQueuesPerCall is how many queues a broker describes in one call.
const deadLetterQueuesPerCall = 1000

// DeadLetters describes the part that a queue or subscription has in dead-lettering.
type DeadLetters struct {
	// Targets are the topics that can get its dead letters.
	Targets []DeadLetterTarget `json:"targets,omitempty"`
	// Sources are the first 100 queues and subscriptions whose dead letters can go to this queue. SourceCount counts all.
	Sources     []string `json:"sources,omitempty"`
	SourceCount int      `json:"sourceCount"`
	// Incomplete says that the AMQP topology was unavailable, so that routes through exchanges are missing.
	Incomplete bool `json:"incomplete,omitempty"`
}

// DeadLetterTarget is a topic that gets dead letters.
type DeadLetterTarget struct {
	Topic string `json:"topic"`
	// Messages counts the dead letters there that come from the described queue. It is -1 if the topic could not be read.
	Messages int64 `json:"messages"`
	// AtLeast says that the topic was read only in part.
	AtLeast bool `json:"atLeast,omitempty"`
}

// DescribeDeadLetters says, for each of some queues and subscriptions, where its dead letters go and how many are
// there, and whose dead letters it gets. It receives no message.
func (a *Admin) DescribeDeadLetters(ctx context.Context, queues ...*Queue) (out []DeadLetters, _ error) {
	for chunk := range slices.Chunk(queues, deadLetterQueuesPerCall) {
		req := &pb.DescribeDeadLettersRequest{}
		for _, q := range chunk {
			req.Queues = append(req.Queues, q.ref)
		}
		r, err := admin(ctx, a, "DescribeDeadLetters", req,
			func(cn *conn, ctx context.Context, q *pb.DescribeDeadLettersRequest) (*pb.DescribeDeadLettersResponse, error) {
				return pb.NewInspectionClient(cn.cc).DescribeDeadLetters(ctx, q)
			})
		if err != nil {
			return nil, err
		}
		for _, q := range r.Queues {
			d := DeadLetters{Sources: q.Sources, SourceCount: int(q.SourceCount), Incomplete: q.Incomplete}
			for _, t := range q.Targets {
				d.Targets = append(d.Targets, DeadLetterTarget{t.Topic, t.Messages, t.AtLeast})
			}
			out = append(out, d)
		}
	}
	return out, nil
}

// StreamShards describes a topic as a Kinesis stream.
type StreamShards struct {
	// Mode is "provisioned", "on-demand", or "plain" for a topic that was not created as a stream.
	Mode string `json:"mode"`
	// Updating says that a split, merge or resize is in progress.
	Updating bool          `json:"updating"`
	Shards   []StreamShard `json:"shards"`
}

// StreamShard is an open or closed shard.
type StreamShard struct {
	ID string `json:"id"`
	// Partition is -1 for a shard that never had records.
	Partition     int32    `json:"partition"`
	Parents       []string `json:"parents,omitempty"`
	FirstHashKey  string   `json:"firstHashKey"`
	LastHashKey   string   `json:"lastHashKey"`
	FirstSequence string   `json:"firstSequence"`
	// LastSequence is empty while the shard is open.
	LastSequence string `json:"lastSequence,omitempty"`
	// The rates are -1 if they are unknown.
	InBytesPerSecond  int64 `json:"inBytesPerSecond"`
	OutBytesPerSecond int64 `json:"outBytesPerSecond"`
}

// DescribeShards lists the Kinesis shards of a topic, in the order of their IDs.
func (a *Admin) DescribeShards(ctx context.Context, topic string) (StreamShards, error) {
	r, err := admin(ctx, a, "DescribeShards", &pb.DescribeShardsRequest{Topic: topic},
		func(cn *conn, ctx context.Context, q *pb.DescribeShardsRequest) (*pb.DescribeShardsResponse, error) {
			return pb.NewInspectionClient(cn.cc).DescribeShards(ctx, q)
		})
	out := StreamShards{Mode: r.GetMode(), Updating: r.GetUpdating()}
	for _, s := range r.GetShards() {
		out.Shards = append(out.Shards, StreamShard{ID: s.Id, Partition: s.Partition, Parents: s.Parents,
			FirstHashKey: s.FirstHashKey, LastHashKey: s.LastHashKey, FirstSequence: s.FirstSequence,
			LastSequence: s.LastSequence, InBytesPerSecond: s.InBytesPerSecond, OutBytesPerSecond: s.OutBytesPerSecond})
	}
	return out, err
}

// PulsarSubscription is a Pulsar subscription, summed over the partitions of its topic.
type PulsarSubscription struct {
	Name string `json:"name"`
	// Type is Exclusive, Shared, Failover or Key_Shared. It is empty if no consumer has attached since the last leader
	// change.
	Type                      string  `json:"type"`
	Durable                   bool    `json:"durable"`
	Consumers                 int     `json:"consumers"`
	Backlog                   int64   `json:"backlog"`
	Unacknowledged            int64   `json:"unacknowledged"`
	Delayed                   int64   `json:"delayed"`
	DeliveriesPerSecond       float64 `json:"deliveriesPerSecond"`
	AcknowledgementsPerSecond float64 `json:"acknowledgementsPerSecond"`
}

// ListPulsarSubscriptions lists the Pulsar subscriptions of a topic, sorted by name.
func (a *Admin) ListPulsarSubscriptions(ctx context.Context, topic string) (out []PulsarSubscription, _ error) {
	r, err := admin(ctx, a, "ListPulsarSubscriptions", &pb.ListPulsarSubscriptionsRequest{Topic: topic},
		func(
			cn *conn, ctx context.Context, q *pb.ListPulsarSubscriptionsRequest,
		) (*pb.ListPulsarSubscriptionsResponse, error) {
			return pb.NewInspectionClient(cn.cc).ListPulsarSubscriptions(ctx, q)
		})
	for _, s := range r.GetSubscriptions() {
		out = append(out, PulsarSubscription{Name: s.Name, Type: s.Type, Durable: s.Durable, Consumers: int(s.Consumers),
			Backlog: s.Backlog, Unacknowledged: s.Unacknowledged, Delayed: s.Delayed,
			DeliveriesPerSecond: s.DeliveriesPerSecond, AcknowledgementsPerSecond: s.AcknowledgementsPerSecond})
	}
	return out, err
}
