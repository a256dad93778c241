package client

import (
	"context"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// BackupProgress describes a backup, a verification or a restore that is running.
type BackupProgress struct {
	// Kind is "create", "verify" or "restore".
	Kind     string
	BackupID string
	// Topic is the topic that a restore creates. It is empty for the restore of a cluster.
	Topic string
	// Phase is "preparing", "uploading", "finishing", "verifying" or "downloading".
	Phase string
	// DoneBytes and TotalBytes are those of the phase. TotalBytes is 0 if it is not known.
	DoneBytes, TotalBytes int64
}

// ListBackupProgress lists what is running in the whole cluster, scheduled backups included. Brokers of an older
// release refuse the call.
func (a *Admin) ListBackupProgress(ctx context.Context) (list []BackupProgress, _ error) {
	r, err := admin(ctx, a, "ListBackupProgress", &pb.ListBackupProgressRequest{},
		func(cn *conn, ctx context.Context, q *pb.ListBackupProgressRequest) (*pb.ListBackupProgressResponse, error) {
			return pb.NewBackupsClient(cn.cc).ListBackupProgress(ctx, q)
		})
	for _, p := range r.GetOperations() {
		list = append(list, BackupProgress{
			Kind: p.Kind, BackupID: p.BackupId, Topic: p.Topic, Phase: p.Phase, DoneBytes: p.DoneBytes,
			TotalBytes: p.TotalBytes,
		})
	}
	return list, err
}
