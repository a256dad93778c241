package grpcapi

import (
	"context"

	"google.golang.org/grpc/metadata"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/recovery"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type recoveryService struct {
	pb.UnimplementedRecoveryServer
	queues *queuesService // knows when the server stops
}

func (s *recoveryService) Recover(ctx context.Context, req *pb.RecoverRequest) (*pb.RecoverResponse, error) {
	ctx, cancel := joinStop(ctx, s.queues.stopping)
	defer cancel()
	arg := recovery.Request{Execute: req.GetExecute(), RecreateEmpty: req.GetRecreateEmpty(),
		LoggedIn: len(metadata.ValueFromIncomingContext(ctx, "authorization")) > 0}
	for _, id := range req.GetLostBrokerIds() {
		arg.Lost = append(arg.Lost, api.BrokerID(id))
	}
	r, err := ops.Invoke(ctx, brokerOf(ctx), recovery.OpRecover, recovery.Operations.Recover, arg)
	if err != nil {
		return nil, toStatus(s.queues.orStopping(err))
	}
	resp := &pb.RecoverResponse{Id: r.ID, ClusterId: r.ClusterID, Phase: r.Phase, StartedMs: r.StartedMs,
		FinishedMs: r.FinishedMs, Warnings: r.Warnings, Findings: r.Findings,
		Metadata: &pb.RecoveredMetadata{Forced: r.Metadata.Forced, SurvivorId: int32(r.Metadata.Survivor),
			LastIndex: r.Metadata.LastIndex, Missing: r.Metadata.Missing}}
	for _, id := range r.Lost {
		resp.LostBrokerIds = append(resp.LostBrokerIds, int32(id))
	}
	for _, p := range r.Partitions {
		resp.Partitions = append(resp.Partitions, &pb.RecoveredPartition{Topic: p.Topic, Partition: p.Partition,
			Action: p.Action, SurvivorId: int32(p.Survivor), LastOffset: p.LastOffset, Missing: p.Missing})
	}
	return resp, nil
}
