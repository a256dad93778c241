package storage

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// Reporter tells how far the long operations on backups have come.
type Reporter interface {
	// ListBackupProgress lists what runs in the whole cluster. Brokers that do not answer in time are left out.
	ListBackupProgress(context.Context, struct{}) ([]Progress, error)
}

// The kinds of Progress.
const (
	KindCreate  = "create"
	KindVerify  = "verify"
	KindRestore = "restore"
)

// Progress describes a running operation. proto/flotilla/v1/backup_progress.proto documents the fields.
type Progress struct {
	Kind, Backup, Topic, Phase string
	DoneBytes, TotalBytes      int64
}

// OpListBackupProgress has the permission of OpListBackups.
var OpListBackupProgress = ops.Declare(Reporter.ListBackupProgress, &ops.Op{Name: "ListBackupProgress",
	Resource: api.ResourceCluster, Permission: api.OpDescribe, Tenant: ops.NoTenants})
