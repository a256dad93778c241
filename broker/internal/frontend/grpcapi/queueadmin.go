package grpcapi

import (
	"context"

	"google.golang.org/grpc"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/queueadmin"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
	"github.com/flotilla-log/flotilla/proto/record"
)

type queueAdminService struct {
	pb.UnimplementedQueueAdminServer
	pb.UnimplementedQueueManagementServer
	queues *queuesService
}

func (s *queueAdminService) CreateSubscriptionQueue(
	ctx context.Context, req *pb.CreateSubscriptionQueueRequest,
) (*pb.CreateSubscriptionQueueResponse, error) {
	err := queueadmin.CreateSubscriptionQueue(ctx, brokerOf(ctx), queueadmin.SubscriptionQueue{
		QueueRef: fromQueueRef(req.GetQueue()), Latest: req.GetLatest(), Set: req.GetSet(), Unset: req.GetUnset(),
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.CreateSubscriptionQueueResponse{}, nil
}

func (s *queueAdminService) ImportMessages(
	ctx context.Context, req *pb.ImportMessagesRequest,
) (*pb.ImportMessagesResponse, error) {
	messages := mqadmin.Map(req.GetMessages(), func(m *pb.ImportedMessage) mqadmin.ImportedMessage {
		return mqadmin.ImportedMessage{Exchange: string(m.GetExchange()), RoutingKey: string(m.GetRoutingKey()),
			Properties: m.GetProperties(), Body: m.GetBody()}
	})
	stored, err := routingOf(ctx).ImportMessages(ctx, mq.Name{VHost: req.GetVhost(), Name: req.GetQueue()}, messages)
	if err != nil {
		return nil, routingStatus(err)
	}
	return &pb.ImportMessagesResponse{Stored: stored}, nil
}

func (s *queueAdminService) Redrive(req *pb.RedriveRequest, out grpc.ServerStreamingServer[pb.RedriveResponse]) error {
	return s.redrive(out.Context(), &pb.MoveMessagesRequest{Redrive: req}, out.Send)
}

func (s *queueAdminService) MoveMessages(
	req *pb.MoveMessagesRequest, out grpc.ServerStreamingServer[pb.MoveMessagesResponse],
) error {
	return s.redrive(out.Context(), req, func(progress *pb.RedriveResponse) error {
		return out.Send(&pb.MoveMessagesResponse{Progress: progress})
	})
}

func fromMoveRequest(move *pb.MoveMessagesRequest) queueadmin.RedriveRequest {
	req := move.GetRedrive()
	out := queueadmin.RedriveRequest{From: fromQueueRef(req.GetQueue()), To: move.GetToTopic(),
		Allowed: req.GetAllowedTopics(), Ends: convertOffsets[record.Offset](req.GetEndOffsets())}
	for _, m := range move.GetMessages() {
		out.Chosen = append(out.Chosen,
			queueadmin.Position{Partition: m.GetPartition(), Offset: record.Offset(m.GetOffset())})
	}
	return out
}

func (s *queueAdminService) redrive(
	ctx context.Context, req *pb.MoveMessagesRequest, send func(*pb.RedriveResponse) error,
) error {
	ctx, cancel := joinStop(ctx, s.queues.stopping)
	defer cancel()
	b := brokerOf(ctx)
	b.Busy()()
	// report sends a response, and waits until the caller's quotas allow the next step.
	report := func(resp *pb.RedriveResponse) error {
		if err := send(resp); err != nil {
			return err
		}
		server.Pause(ctx, max(b.Throttled(api.UsesFetch), b.Throttled(api.UsesProduce)))
		return ctx.Err()
	}
	started := func(ends map[int32]record.Offset) error {
		return report(&pb.RedriveResponse{EndOffsets: convertOffsets[int64](ends)})
	}
	err := queueadmin.RunRedrive(ctx, b, fromMoveRequest(req), started,
		func(moved int) error { return report(&pb.RedriveResponse{Moved: int64(moved)}) })
	return toStatus(s.queues.orStopping(err))
}

func convertOffsets[To, From ~int64](offsets map[int32]From) map[int32]To {
	out := make(map[int32]To, len(offsets))
	for partition, offset := range offsets {
		out[partition] = To(offset)
	}
	return out
}
