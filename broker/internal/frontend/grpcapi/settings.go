package grpcapi

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

func (s *clusterService) DescribeSettings(
	ctx context.Context, req *pb.DescribeSettingsRequest,
) (*pb.DescribeSettingsResponse, error) {
	id := api.BrokerID(req.GetBrokerId())
	if id == api.NoBroker {
		st, err := brokerOf(ctx).Status(ctx)
		if err != nil {
			return nil, toStatus(err)
		}
		id = st.Self
	}
	list, err := brokerOf(ctx).BrokerSettings(ctx, id)
	if err != nil {
		return nil, toStatus(err)
	}
	resp := &pb.DescribeSettingsResponse{BrokerId: int32(id)}
	for _, one := range list {
		resp.Settings = append(resp.Settings, &pb.BrokerSetting{
			Key: one.Key, Value: one.Value, Source: pb.SettingSource(one.Source), Fixed: one.ReadOnly,
			Documentation: one.Documentation,
		})
	}
	return resp, nil
}

func (s *clusterService) AlterSettings(
	ctx context.Context, req *pb.AlterSettingsRequest,
) (*pb.AlterSettingsResponse, error) {
	err := brokerOf(ctx).AlterBroker(ctx,
		api.AlterBrokerRequest{Broker: api.BrokerID(req.GetBrokerId()), Set: req.GetSet(), Unset: req.GetUnset()})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.AlterSettingsResponse{}, nil
}

// electWait bounds the wait for elections. Partitions that have no new leader by then are told of as such.
const electWait = 5 * time.Second

func (s *clusterService) ElectLeaders(
	ctx context.Context, req *pb.ElectLeadersRequest,
) (*pb.ElectLeadersResponse, error) {
	var ask api.ElectRequest
	for _, p := range req.GetPartitions() {
		ask.Partitions = append(ask.Partitions, api.TopicPartition{Topic: p.GetTopic(), Partition: p.GetPartition()})
	}
	ctx, cancel := context.WithTimeout(ctx, electWait)
	defer cancel()
	resp := &pb.ElectLeadersResponse{}
	for _, r := range brokerOf(ctx).ElectLeaders(ctx, ask) {
		o := &pb.ElectionOutcome{Topic: r.Topic, Partition: r.Partition}
		if r.Err != nil {
			e := asError(r.Err)
			switch e.Code {
			case api.CodeElectionNotNeeded:
				continue
			case api.CodeClusterNotAuthorized:
				return nil, toStatus(e)
			}
			o.Error, o.Message = toDetail(e), clip(e.Message)
		}
		resp.Outcomes = append(resp.Outcomes, o)
	}
	return resp, nil
}
