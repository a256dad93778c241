package grpcapi

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

type backupsService struct{ pb.UnimplementedBackupsServer }

func (*backupsService) ListBackupProgress(
	ctx context.Context, _ *pb.ListBackupProgressRequest,
) (*pb.ListBackupProgressResponse, error) {
	list, err := ops.Invoke(ctx, brokerOf(ctx), storage.OpListBackupProgress, storage.Reporter.ListBackupProgress,
		struct{}{})
	resp := &pb.ListBackupProgressResponse{}
	for _, p := range list {
		resp.Operations = append(resp.Operations, &pb.BackupProgress{
			Kind: p.Kind, BackupId: p.Backup, Topic: p.Topic, Phase: p.Phase, DoneBytes: p.DoneBytes,
			TotalBytes: p.TotalBytes,
		})
	}
	return resp, toStatus(err)
}
