package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/storageadmin"
)

type storageAPI interface{ storage.Admin }

// BackupSchedule configures automatic backups. The controller's values count, so give all brokers the same.
type BackupSchedule struct {
	// Every is the interval between backups. 0: no schedule.
	Every time.Duration
	// Retention is the age at which scheduled backups are deleted, once a newer one is verified. 0: never.
	Retention time.Duration
}

func (c *Config) validateSchedule(add func(ok bool, format string, args ...any)) {
	s := c.BackupSchedule
	add(s.Every == 0 || s.Every >= time.Second, "the backup interval is %s: it must be at least a second, or 0", s.Every)
	add(s.Retention >= 0, "the backup retention is %s: it must not be negative", s.Retention)
	add(s.Every == 0 || c.ObjectStore.URL != "" || c.Seams.ObjectStore != nil, "scheduled backups require an object store")
}

func (b *Broker) openStorageAdmin(context.Context) error {
	b.storage = storageadmin.New(b.route, storageadmin.Config{
		Backups: b.backups, Fence: b.fence, Store: b.bucket, Tiered: b.tiering.Status, HoldsTiered: b.holdsTiered,
		Now:         b.cfg.Seams.Now,
		BackupEvery: b.cfg.BackupSchedule.Every, BackupRetention: b.cfg.BackupSchedule.Retention, Tick: b.ownerEvery(),
	})
	b.storageAPI = b.storage
	b.moduleOperations = ops.With(b.moduleOperations, storage.Repairer(b.storage))
	b.moduleOperations = ops.With(b.moduleOperations, storage.Reporter(b.storage))
	b.metrics.LookAtStorage(b.storage.Metrics)
	b.runWhenReady("backup schedule", b.storage.RunSchedule)
	b.runWhenReady("object store cleanup", func(ctx context.Context) { b.fence.Sweep(ctx, b.backups.Referenced) })
	if !b.cfg.NoVersioningWarning {
		b.runWhenReady("bucket versioning", b.storage.WatchVersioning)
	}
	return nil
}

func (b *Broker) holdsTiered() bool {
	for _, h := range b.replicas.All() {
		if r := h.Open(); r != nil {
			if s := r.RemoteStatus(); s.Enabled || s.RemoteBytes > 0 {
				return true
			}
		}
	}
	return false
}

// Status implements api.Cluster.
func (b *Broker) Status(ctx context.Context) (api.ClusterStatus, error) {
	status, err := b.served.Status(ctx)
	b.addQuorumStatus(&status)
	status.Warnings = append(status.Warnings, b.storage.Warnings(ctx)...)
	status.Warnings = append(status.Warnings, b.secrets.Warnings(ctx)...)
	status.Warnings = append(status.Warnings, b.modules.Status().Warnings...)
	status.Warnings = append(status.Warnings, b.stallWarnings(ctx)...)
	return status, err
}

// BackupInfo describes a backup.
type BackupInfo = storage.Backup

// ListBackups lists the backups in the store, oldest first. It needs no cluster.
func (c ObjectStoreConfig) ListBackups(ctx context.Context) ([]BackupInfo, error) {
	return withStore(c, func(s objectstore.Store) ([]BackupInfo, error) {
		return storageadmin.DescribeAll(backup.List(ctx, s))
	})
}

// VerifyBackup reads all objects of a backup. It needs no cluster. The ID may be "latest:" and a cluster's ID, or
// "latest" if the store has the backups of only one cluster.
func (c ObjectStoreConfig) VerifyBackup(ctx context.Context, id string) (BackupInfo, error) {
	return withStore(c, func(s objectstore.Store) (BackupInfo, error) {
		return storageadmin.Describe(backup.Verify(ctx, s, id))
	})
}

// VerifyBackupWithProgress is VerifyBackup, and calls progress after each read. The calls do not overlap.
func (c ObjectStoreConfig) VerifyBackupWithProgress(
	ctx context.Context, id string, progress func(doneBytes, totalBytes int64),
) (BackupInfo, error) {
	notify := func(p storage.Progress) { progress(p.DoneBytes, p.TotalBytes) }
	return withStore(c, func(s objectstore.Store) (BackupInfo, error) {
		return storageadmin.Describe(backup.VerifyWithProgress(ctx, s, id, notify))
	})
}

func withStore[T any](c ObjectStoreConfig, use func(objectstore.Store) (T, error)) (none T, _ error) {
	store, closeStore, err := c.open(0)
	if err != nil {
		return none, err
	}
	defer closeStore()
	if store == nil {
		return none, fmt.Errorf("%w: no object store is set", ErrConfig)
	}
	return use(store)
}
