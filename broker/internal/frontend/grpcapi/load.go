package grpcapi

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/load/hotspots"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type loadService struct{ pb.UnimplementedLoadServer }

func (loadService) DescribeLoad(ctx context.Context, req *pb.DescribeLoadRequest) (*pb.DescribeLoadResponse, error) {
	partitions, err := hotspots.Describe(ctx, brokerOf(ctx), req.GetTopic())
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.DescribeLoadResponse{}
	for _, p := range partitions {
		out := &pb.PartitionLoad{Partition: p.Partition, BytesInPerSecond: p.BytesIn, BytesOutPerSecond: p.BytesOut,
			Hot: p.Hot, KeysError: p.KeysError}
		for _, k := range p.Keys {
			out.Keys = append(out.Keys, &pb.HotKey{Text: k.Text, Share: k.Share})
		}
		resp.Partitions = append(resp.Partitions, out)
	}
	return resp, nil
}

func (loadService) ListHotTopics(ctx context.Context, _ *pb.ListHotTopicsRequest) (*pb.ListHotTopicsResponse, error) {
	topics, err := hotspots.Topics(ctx, brokerOf(ctx))
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.ListHotTopicsResponse{Topics: topics}, nil
}
