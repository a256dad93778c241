package grpcapi

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/queueadmin"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/streams"
	"github.com/flotilla-log/flotilla/broker/rate"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type inspectionService struct {
	pb.UnimplementedInspectionServer
	tallies *queueadmin.Tallies
}

func newInspectionService() inspectionService {
	return inspectionService{tallies: new(queueadmin.Tallies)}
}

func (s inspectionService) DescribeDeadLetters(
	ctx context.Context, req *pb.DescribeDeadLettersRequest,
) (*pb.DescribeDeadLettersResponse, error) {
	var refs []api.QueueRef
	for _, q := range req.GetQueues() {
		refs = append(refs, fromQueueRef(q))
	}
	list, err := queueadmin.DescribeDeadLetters(ctx, brokerOf(ctx), s.tallies, refs)
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.DescribeDeadLettersResponse{}
	for _, d := range list {
		out := &pb.QueueDeadLetters{SourceCount: int32(d.SourceCount), Incomplete: d.Incomplete}
		for _, t := range d.Targets {
			out.Targets = append(out.Targets, &pb.DeadLetterTarget{Topic: t.Topic, Messages: t.Messages, AtLeast: t.AtLeast})
		}
		for _, source := range d.Sources {
			out.Sources = append(out.Sources, source.Name())
		}
		resp.Queues = append(resp.Queues, out)
	}
	return resp, nil
}

func (inspectionService) DescribeShards(
	ctx context.Context, req *pb.DescribeShardsRequest,
) (*pb.DescribeShardsResponse, error) {
	s, err := streams.Describe(ctx, brokerOf(ctx), req.GetTopic())
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.DescribeShardsResponse{Mode: streams.ModeOf(s), Updating: s.Updating()}
	for _, sh := range streams.Shards(ctx, brokerOf(ctx), s) {
		out := &pb.StreamShard{Id: sh.ID.String(), Partition: sh.Partition, FirstHashKey: sh.First.String(),
			LastHashKey: sh.Last.String(), FirstSequence: sh.FirstSequence, LastSequence: sh.LastSequence,
			InBytesPerSecond: sh.BytesIn, OutBytesPerSecond: sh.BytesOut}
		for _, parent := range sh.Parents {
			out.Parents = append(out.Parents, parent.String())
		}
		resp.Shards = append(resp.Shards, out)
	}
	return resp, nil
}

func (inspectionService) ListPulsarSubscriptions(
	ctx context.Context, req *pb.ListPulsarSubscriptionsRequest,
) (*pb.ListPulsarSubscriptionsResponse, error) {
	t, err := brokerOf(ctx).DescribeTopic(ctx, req.GetTopic())
	if err != nil {
		return nil, toStatus(err)
	}
	list, err := pulsar.Subscriptions(ctx, brokerOf(ctx), req.GetTopic(), len(t.Partitions))
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.ListPulsarSubscriptionsResponse{}
	for _, s := range list {
		resp.Subscriptions = append(resp.Subscriptions, &pb.PulsarSubscription{Name: s.Name, Type: s.Type,
			Durable: s.Durable, Consumers: int32(len(s.Consumers)), Backlog: s.Backlog, Unacknowledged: s.Unacked,
			Delayed: s.Delayed, DeliveriesPerSecond: s.Rates.Deliveries().PerSecond,
			AcknowledgementsPerSecond: s.Rates.Of(rate.Acknowledged).PerSecond})
	}
	return resp, nil
}
