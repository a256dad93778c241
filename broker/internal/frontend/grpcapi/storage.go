package grpcapi

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type storageService struct {
	pb.UnimplementedStorageServer
	queues *queuesService // knows when the server stops
}

// invokeStorage ends a long operation when the server stops.
func invokeStorage[T, A, R any](
	ctx context.Context, s *storageService, op *ops.Op, method func(T, context.Context, A) (R, error), arg A,
) (R, error) {
	ctx, cancel := joinStop(ctx, s.queues.stopping)
	defer cancel()
	result, err := ops.Invoke(ctx, brokerOf(ctx), op, method, arg)
	return result, toStatus(s.queues.orStopping(err))
}

func toBackup(b storage.Backup) *pb.Backup {
	return &pb.Backup{
		Id: b.ID, ClusterId: b.ClusterID, TimeMs: b.Time.UnixMilli(), Topics: int32(b.Topics),
		Partitions: int32(b.Partitions), SizeBytes: b.Bytes, UploadedBytes: b.UploadedBytes,
		PauseMicros: b.Pause.Microseconds(), Scheduled: b.Scheduled, Problem: b.Problem, Gaps: b.Gaps,
	}
}

func toTierSizes(s storage.Sizes) *pb.TierSizes {
	return &pb.TierSizes{LocalBytes: s.LocalBytes, RemoteBytes: s.RemoteBytes, BacklogBytes: s.BacklogBytes}
}

func (s *storageService) CreateBackup(ctx context.Context, req *pb.CreateBackupRequest) (*pb.Backup, error) {
	b, err := invokeStorage(ctx, s, storage.OpCreateBackup, storage.Admin.CreateBackup,
		storage.CreateRequest{Full: req.GetFull()})
	return toBackup(b), err
}

func (s *storageService) ListBackups(ctx context.Context, _ *pb.ListBackupsRequest) (*pb.ListBackupsResponse, error) {
	list, err := invokeStorage(ctx, s, storage.OpListBackups, storage.Admin.ListBackups, struct{}{})
	resp := &pb.ListBackupsResponse{}
	for _, b := range list {
		resp.Backups = append(resp.Backups, toBackup(b))
	}
	return resp, err
}

func (s *storageService) VerifyBackup(ctx context.Context, req *pb.VerifyBackupRequest) (*pb.Backup, error) {
	b, err := invokeStorage(ctx, s, storage.OpVerifyBackup, storage.Admin.VerifyBackup, storage.BackupID(req.GetId()))
	return toBackup(b), err
}

func (s *storageService) DeleteBackup(
	ctx context.Context, req *pb.DeleteBackupRequest,
) (*pb.DeleteBackupResponse, error) {
	_, err := invokeStorage(ctx, s, storage.OpDeleteBackup, storage.Admin.DeleteBackup, storage.BackupID(req.GetId()))
	return &pb.DeleteBackupResponse{}, err
}

func (s *storageService) RestoreTopic(
	ctx context.Context, req *pb.RestoreTopicRequest,
) (*pb.RestoreTopicResponse, error) {
	b, err := invokeStorage(ctx, s, storage.OpRestoreTopic, storage.Repairer.RestoreTopicFrom,
		storage.RestoreRequest{Backup: req.GetBackupId(), Topic: req.GetTopic(), NewTopic: req.GetNewTopic()})
	return &pb.RestoreTopicResponse{Backup: toBackup(b)}, err
}

func (s *storageService) ResumeRetention(
	ctx context.Context, req *pb.ResumeRetentionRequest,
) (*pb.ResumeRetentionResponse, error) {
	_, err := invokeStorage(ctx, s, storage.OpResumeRetention, storage.Admin.ResumeRetention,
		storage.ResumeRequest{Topic: req.GetTopic()})
	return &pb.ResumeRetentionResponse{}, err
}

func (s *storageService) TakeOwnership(
	ctx context.Context, req *pb.TakeOwnershipRequest,
) (*pb.TakeOwnershipResponse, error) {
	_, err := invokeStorage(ctx, s, storage.OpTakeOwnership, storage.Repairer.TakeOwnershipWith,
		storage.OwnershipRequest{Force: req.GetForce()})
	return &pb.TakeOwnershipResponse{}, err
}

func (s *storageService) DescribeStorage(
	ctx context.Context, _ *pb.DescribeStorageRequest,
) (*pb.DescribeStorageResponse, error) {
	d, err := invokeStorage(ctx, s, storage.OpDescribeStorage, storage.Admin.DescribeStorage, struct{}{})
	return &pb.DescribeStorageResponse{InUse: d.InUse, Sizes: toTierSizes(d.Sizes), LastBackupMs: d.LastBackupMs}, err
}

func (s *storageService) DescribeTopicStorage(
	ctx context.Context, req *pb.DescribeTopicStorageRequest,
) (*pb.DescribeTopicStorageResponse, error) {
	d, err := invokeStorage(ctx, s, storage.OpDescribeTopicStorage, storage.Admin.DescribeTopicStorage, req.GetTopic())
	resp := &pb.DescribeTopicStorageResponse{RetentionPaused: d.RetentionPaused, Partitions: map[int32]*pb.TierSizes{}}
	for p, sizes := range d.Partitions {
		resp.Partitions[p] = toTierSizes(sizes)
	}
	return resp, err
}
