package grpcapi

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type mirrorsService struct {
	pb.UnimplementedMirrorsServer
	pb.UnimplementedMirrorChecksServer
	queues *queuesService // knows when the server stops
}

// changeMirror ends a long operation when the server stops.
func changeMirror[A any](
	ctx context.Context, s *mirrorsService, op *ops.Op,
	method func(mirror.Admin, context.Context, A) (mirror.Status, error), arg A,
) (*pb.Mirror, error) {
	ctx, cancel := joinStop(ctx, s.queues.stopping)
	defer cancel()
	result, err := ops.Invoke(ctx, brokerOf(ctx), op, method, arg)
	return toMirror(result), toStatus(s.queues.orStopping(err))
}

func fromMirrorSource(s *pb.MirrorSource) mirror.Source {
	return mirror.Source{
		Brokers: s.GetBrokers(), TLS: s.GetTls(), CA: s.GetCaPem(), Cert: s.GetCertPem(), Key: s.GetKeyPem(),
		ServerName: s.GetServerName(), Mechanism: s.GetMechanism(), User: s.GetUser(), Password: s.GetPassword(),
	}
}

func toMirror(s mirror.Status) *pb.Mirror {
	m := &pb.Mirror{
		Name: s.Name, State: s.State, SourceBrokers: s.Source.Brokers,
		SourceClusterId: validText(s.SourceClusterID),
		Topics:          s.Topics, Groups: s.Groups, Acls: s.ACLs, BytesPerSecond: s.BytesPerSecond,
		Error:      validText(s.Error),
		LagRecords: s.LagRecords, LagMs: s.Lag.Milliseconds(), LastSyncMs: max(s.LastSync.UnixMilli(), 0),
		Options: &pb.MirrorOptions{Tenants: s.Options.Tenants, Users: s.Options.Users, Quotas: s.Options.Quotas,
			Settings: s.Options.Settings},
	}
	for _, w := range s.Warnings {
		m.Warnings = append(m.Warnings, validText(w))
	}
	for _, p := range s.Partitions {
		m.Partitions = append(m.Partitions, &pb.MirrorPartition{
			Topic: p.Topic, Partition: p.Partition, End: p.End, SourceEnd: p.SourceEnd, LagRecords: p.LagRecords,
			LagMs: p.Lag.Milliseconds(), Stopped: validText(p.Stopped), Error: validText(p.Error),
		})
	}
	return m
}

func (s *mirrorsService) CreateMirror(ctx context.Context, req *pb.CreateMirrorRequest) (*pb.Mirror, error) {
	o := req.GetOptions()
	return changeMirror(ctx, s, mirror.OpCreateMirror, mirror.Admin.CreateMirror, mirror.CreateRequest{
		Name: req.GetName(), Source: fromMirrorSource(req.GetSource()), Topics: req.GetTopics(),
		Groups: req.GetGroups(), ACLs: req.GetAcls(), BytesPerSecond: req.GetBytesPerSecond(),
		Options: mirror.Options{Tenants: o.GetTenants(), Users: o.GetUsers(), Quotas: o.GetQuotas(),
			Settings: o.GetSettings()},
	})
}

func (s *mirrorsService) MirrorStatus(
	ctx context.Context, req *pb.MirrorStatusRequest,
) (*pb.MirrorStatusResponse, error) {
	list, err := ops.Invoke(ctx, brokerOf(ctx), mirror.OpMirrorStatus, mirror.Admin.MirrorStatus,
		mirror.Ref{Name: req.GetName()})
	resp := &pb.MirrorStatusResponse{}
	for _, m := range list {
		resp.Mirrors = append(resp.Mirrors, toMirror(m))
	}
	return resp, toStatus(err)
}

func fromPromotion(req *pb.PromoteMirrorRequest) mirror.PromoteRequest {
	return mirror.PromoteRequest{
		Name: req.GetName(), Force: req.GetForce(), Switchover: req.GetSwitchover(), Cancel: req.GetCancel(),
		AllowStateLoss: req.GetAllowStateLoss(),
		Reverse:        fromMirrorSource(req.GetReverse()), Timeout: time.Duration(req.GetTimeoutMs()) * time.Millisecond,
	}
}

func (s *mirrorsService) PromoteMirror(ctx context.Context, req *pb.PromoteMirrorRequest) (*pb.Mirror, error) {
	return changeMirror(ctx, s, mirror.OpPromoteMirror, mirror.Admin.PromoteMirror, fromPromotion(req))
}

func (s *mirrorsService) CheckPromotion(
	ctx context.Context, req *pb.CheckPromotionRequest,
) (*pb.CheckPromotionResponse, error) {
	ctx, cancel := joinStop(ctx, s.queues.stopping)
	defer cancel()
	check, err := ops.Invoke(ctx, brokerOf(ctx), mirror.OpCheckPromotion, mirror.Checker.CheckPromotion,
		fromPromotion(req.GetPromotion()))
	resp := &pb.CheckPromotionResponse{Mirror: toMirror(check.Status), Refusal: validText(check.Refusal)}
	for _, loss := range check.Losses {
		resp.Losses = append(resp.Losses, validText(loss))
	}
	return resp, toStatus(s.queues.orStopping(err))
}

func (s *mirrorsService) PauseMirror(ctx context.Context, req *pb.PauseMirrorRequest) (*pb.Mirror, error) {
	return changeMirror(ctx, s, mirror.OpPauseMirror, mirror.Admin.PauseMirror, mirror.Ref{Name: req.GetName()})
}

func (s *mirrorsService) ResumeMirror(ctx context.Context, req *pb.ResumeMirrorRequest) (*pb.Mirror, error) {
	return changeMirror(ctx, s, mirror.OpResumeMirror, mirror.Admin.ResumeMirror, mirror.Ref{Name: req.GetName()})
}

func (s *mirrorsService) DeleteMirror(ctx context.Context, req *pb.DeleteMirrorRequest) (*pb.Mirror, error) {
	return changeMirror(ctx, s, mirror.OpDeleteMirror, mirror.Admin.DeleteMirror, mirror.Ref{Name: req.GetName()})
}
