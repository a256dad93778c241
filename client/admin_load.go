package client

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// PartitionLoad is the throughput of a partition.
type PartitionLoad struct {
	Partition int32
	// BytesIn and BytesOut are per second, averaged over about 30 s. They are -1 if the leader has not reported.
	BytesIn, BytesOut int64
	Hot               bool
	// Keys are the heaviest keys, in the topic's three hottest partitions. KeysError says why they are missing.
	Keys      []HotKey
	KeysError string
}

// HotKey is a key with a large part of its partition's bytes.
type HotKey struct {
	// Text is the first 64 bytes, quoted and escaped as in Go. Three dots follow if the key is longer.
	Text string
	// Share is the key's part of the sampled bytes, from 0 to 1.
	Share float64
}

// DescribeLoad returns the throughput of a topic's partitions. Keys need the permission to read the topic.
func (a *Admin) DescribeLoad(ctx context.Context, topic string) (out []PartitionLoad, _ error) {
	r, err := admin(ctx, a, "DescribeLoad", &pb.DescribeLoadRequest{Topic: topic},
		func(cn *conn, ctx context.Context, q *pb.DescribeLoadRequest) (*pb.DescribeLoadResponse, error) {
			return pb.NewLoadClient(cn.cc).DescribeLoad(ctx, q)
		})
	for _, p := range r.GetPartitions() {
		l := PartitionLoad{Partition: p.Partition, BytesIn: p.BytesInPerSecond, BytesOut: p.BytesOutPerSecond, Hot: p.Hot,
			KeysError: p.KeysError}
		for _, k := range p.Keys {
			l.Keys = append(l.Keys, HotKey{k.Text, k.Share})
		}
		out = append(out, l)
	}
	return out, err
}

// ListHotTopics returns up to 20 topics with hot partitions, the hottest first. Older brokers report none.
func (a *Admin) ListHotTopics(ctx context.Context) ([]string, error) {
	r, err := admin(ctx, a, "ListHotTopics", &pb.ListHotTopicsRequest{},
		func(cn *conn, ctx context.Context, q *pb.ListHotTopicsRequest) (*pb.ListHotTopicsResponse, error) {
			r, err := pb.NewLoadClient(cn.cc).ListHotTopics(ctx, q)
			if status.Code(err) == codes.Unimplemented {
				return &pb.ListHotTopicsResponse{}, nil
			}
			return r, err
		})
	return r.GetTopics(), err
}
