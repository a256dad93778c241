package grpcapi

import (
	"context"
	"math"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/keys"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

type keysService struct{ pb.UnimplementedKeysServer }

func (s *keysService) ReadKey(ctx context.Context, req *pb.ReadKeyRequest) (*pb.ReadKeyResponse, error) {
	page, err := keys.Read(ctx, brokerOf(ctx), keys.ReadRequest{
		Ref:     keys.Ref{Topic: req.Topic, Key: req.Key, Partition: req.Partition, LeaderOnly: req.LeaderOnly},
		History: req.FromOffset != nil, From: record.Offset(req.GetFromOffset()), MaxRecords: int(req.MaxRecords),
	})
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.ReadKeyResponse{Partition: page.Partition, NextOffset: int64(page.Next), More: page.More,
		Pending: page.Pending, LogStartOffset: int64(page.LogStart)}
	for _, r := range page.Records {
		resp.Records = append(resp.Records, toRecord(r))
	}
	return resp, nil
}

func (s *keysService) AppendKey(ctx context.Context, req *pb.AppendKeyRequest) (*pb.AppendKeyResponse, error) {
	compression := req.GetRecords().GetCompression()
	if _, ok := pb.Compression_name[int32(compression)]; !ok {
		return nil, toStatus(api.Errorf(api.CodeUnsupportedCompression, "compression type %d is unknown", compression))
	}
	if req.ProducerEpoch < 0 || req.ProducerEpoch > math.MaxInt16 {
		return nil, toStatus(invalid("the producer epoch must be from 0 to %d", math.MaxInt16))
	}
	a := keys.AppendRequest{
		Ref:  keys.Ref{Topic: req.Topic, Key: req.Key, Partition: req.Partition, LeaderOnly: req.LeaderOnly},
		Last: (*record.Offset)(req.ExpectedLastOffset), Compression: record.Compression(compression), ID: req.AppendId,
		Producer: api.ProducerID{ID: req.ProducerId, Epoch: int16(req.ProducerEpoch)},
	}
	now := time.Now()
	for _, r := range req.GetRecords().GetRecords() {
		a.Records = append(a.Records, fromRecord(r, now))
	}
	res, err := keys.Append(ctx, brokerOf(ctx), a)
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.AppendKeyResponse{Partition: res.Partition, LastOffset: int64(res.Last), Duplicate: res.Duplicate}, nil
}
