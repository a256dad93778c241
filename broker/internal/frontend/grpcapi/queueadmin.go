package grpcapi

import (
	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/queueadmin"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

type queueAdminService struct {
	pb.UnimplementedQueueAdminServer
	queues *queuesService
}

func (s *queueAdminService) Redrive(req *pb.RedriveRequest, out grpc.ServerStreamingServer[pb.RedriveResponse]) error {
	ctx, cancel := joinStop(out.Context(), s.queues.stopping)
	defer cancel()
	b := brokerOf(ctx)
	b.Busy()()
	// report sends a response, and waits until the caller's quotas allow the next step.
	report := func(resp *pb.RedriveResponse) error {
		if err := out.Send(resp); err != nil {
			return err
		}
		server.Pause(ctx, max(b.Throttled(api.UsesFetch), b.Throttled(api.UsesProduce)))
		return ctx.Err()
	}
	redrive, err := queueadmin.NewRedrive(ctx, b, queueadmin.RedriveRequest{From: fromQueueRef(req.GetQueue()),
		Allowed: req.GetAllowedTopics(), Ends: convertOffsets[record.Offset](req.GetEndOffsets())})
	if err == nil {
		err = report(&pb.RedriveResponse{EndOffsets: convertOffsets[int64](redrive.Ends())})
	}
	if err == nil {
		err = redrive.Run(ctx, func(moved int) error { return report(&pb.RedriveResponse{Moved: int64(moved)}) })
	}
	return toStatus(s.queues.orStopping(err))
}

func convertOffsets[To, From ~int64](offsets map[int32]From) map[int32]To {
	out := make(map[int32]To, len(offsets))
	for partition, offset := range offsets {
		out[partition] = To(offset)
	}
	return out
}
