// Package storageadmin implements storage.Admin on the backup engine, tiered storage and the fence, and runs the
// backup schedule.
package storageadmin

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/ownership"
	"github.com/flotilla-log/flotilla/broker/internal/storage/tiering"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

// Config has the parts that Admin is built on.
type Config struct {
	Backups *backup.Engine
	Fence   *ownership.Fence
	// Store is nil if the broker has none.
	Store objectstore.Store
	// HoldsTiered reports whether a replica on this broker is tiered, or has records in the store.
	HoldsTiered func() bool
	// Tiered lists the tiered partitions that this broker leads.
	Tiered func() []tiering.PartitionStatus
	// BackupEvery and BackupRetention are the schedule. Tick is how often it is checked.
	BackupEvery, BackupRetention, Tick time.Duration
	Now                                func() time.Time
}

// Admin implements storage.Admin.
type Admin struct {
	route *route.Router
	cfg   Config
	// scheduleErr is the result of the last scheduled run on this broker.
	scheduleErr atomic.Pointer[error]
	// versioning is the bucket's last answer to WatchVersioning.
	versioning atomic.Pointer[objectstore.Versioning]
}

// New returns an Admin that answers other brokers.
func New(r *route.Router, cfg Config) *Admin {
	a := &Admin{route: r, cfg: cfg}
	a.scheduleErr.Store(new(error))
	methodReport.Handle(r.Peers, func(_ context.Context, topic string) (report, error) { return a.report(topic), nil })
	return a
}

// Describe converts the engine's description of a backup.
func Describe(b backup.Info, err error) (storage.Backup, error) { return describe(b), err }

func describe(b backup.Info) storage.Backup {
	return storage.Backup{
		ID: b.ID, ClusterID: b.ClusterID, Time: b.Time, Topics: b.Topics, Partitions: b.Partitions, Bytes: b.Bytes,
		UploadedBytes: b.UploadedBytes, Pause: b.Pause, Scheduled: b.Scheduled, Problem: b.Problem, Gaps: b.Gaps,
	}
}

// DescribeAll is Describe for a list.
func DescribeAll(list []backup.Info, err error) (out []storage.Backup, _ error) {
	for _, b := range list {
		out = append(out, describe(b))
	}
	return out, err
}

// CreateBackup implements storage.Admin.
func (a *Admin) CreateBackup(ctx context.Context, req storage.CreateRequest) (storage.Backup, error) {
	return Describe(a.create(ctx, backup.CreateOptions{Full: req.Full}))
}

func (a *Admin) create(ctx context.Context, opts backup.CreateOptions) (backup.Info, error) {
	b, err := a.cfg.Backups.Create(ctx, opts)
	if err == nil {
		a.recordNewest(ctx, []backup.Info{b})
	}
	return b, err
}

// ownBackups lists this cluster's readable backups, oldest first, and corrects the time of the last backup.
func (a *Admin) ownBackups(ctx context.Context) ([]backup.Info, error) {
	list, err := a.cfg.Backups.List(ctx)
	if err != nil {
		return nil, err
	}
	id := a.route.Metadata.Latest().ClusterID
	list = slices.DeleteFunc(list, func(b backup.Info) bool { return b.ClusterID != id || b.Problem != "" })
	a.recordNewest(ctx, list)
	return list, nil
}

// recordNewest keeps the time of the last backup in the metadata, so that status and metrics work during an outage.
func (a *Admin) recordNewest(ctx context.Context, list []backup.Info) {
	var c metadata.SetLastBackup
	for _, b := range list {
		c.TimeMs = b.Time.UnixMilli()
	}
	if c.TimeMs == a.route.Metadata.Latest().ObjectStore.LastBackupMs {
		return
	}
	if err := a.route.Change(ctx, &c); err != nil {
		a.route.Logger.Warn("cannot record the time of the last backup", "error", err)
	}
}

// ListBackups implements storage.Admin.
func (a *Admin) ListBackups(ctx context.Context, _ struct{}) ([]storage.Backup, error) {
	return DescribeAll(a.cfg.Backups.List(ctx))
}

// ListBackupProgress implements storage.Reporter.
func (a *Admin) ListBackupProgress(ctx context.Context, _ struct{}) ([]storage.Progress, error) {
	return a.cfg.Backups.Progress(ctx)
}

// VerifyBackup implements storage.Admin.
func (a *Admin) VerifyBackup(ctx context.Context, id storage.BackupID) (storage.Backup, error) {
	return Describe(a.cfg.Backups.Verify(ctx, string(id)))
}

// DeleteBackup implements storage.Admin.
func (a *Admin) DeleteBackup(ctx context.Context, id storage.BackupID) (none struct{}, _ error) {
	if backup.IsLatest(string(id)) { // a repeated request would delete another backup
		return none, api.Errorf(api.CodeInvalidRequest, "to delete a backup, give its ID instead of %q", id)
	}
	if err := a.delete(ctx, string(id)); err != nil {
		return none, err
	}
	if _, err := a.ownBackups(ctx); err != nil {
		a.route.Logger.Warn("cannot update the time of the last backup", "error", err)
	}
	return none, nil
}

func (a *Admin) delete(ctx context.Context, id string) error {
	a.cfg.Fence.AwaitConfirmed(ctx)
	return a.cfg.Backups.Delete(ctx, id)
}

// RestoreTopicFrom implements storage.Repairer.
func (a *Admin) RestoreTopicFrom(ctx context.Context, req storage.RestoreRequest) (storage.Backup, error) {
	b, err := a.cfg.Backups.DescribeTopic(ctx, req.Backup, req.Topic)
	if err == nil {
		err = a.cfg.Backups.RestoreTopic(ctx, b.ID, req.Topic, req.NewTopic)
	}
	return Describe(b, err)
}

// RestoreTopic implements storage.Admin.
func (a *Admin) RestoreTopic(ctx context.Context, req storage.RestoreRequest) (none struct{}, _ error) {
	return none, a.cfg.Backups.RestoreTopic(ctx, req.Backup, req.Topic, req.NewTopic)
}

// ResumeRetention implements storage.Admin.
func (a *Admin) ResumeRetention(ctx context.Context, req storage.ResumeRequest) (none struct{}, _ error) {
	return none, a.cfg.Backups.ResumeRetention(ctx, req.Topic)
}
