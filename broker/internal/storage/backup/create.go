package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	// cutPatience is how long a backup tries to get a cut.
	cutPatience = time.Minute
	// uploadsMax is how many cuts it tries to upload. Each reuses the partitions that the earlier ones completed.
	uploadsMax = 8
)

// CreateOptions describe a new backup.
type CreateOptions struct {
	// Scheduled becomes Info.Scheduled.
	Scheduled bool
	// Full reuses no object of earlier backups.
	Full bool
}

// Create takes a backup, and returns when its manifest is stored.
func (e *Engine) Create(ctx context.Context, opts CreateOptions) (info Info, err error) {
	err = e.exclusively(ctx, func(ctx context.Context, id string) error {
		progress, stop := e.track(storage.KindCreate, id, "")
		defer stop()
		m, err := e.create(ctx, id, opts, progress)
		if !errors.Is(err, errKeepLock) {
			e.sweep(ctx, id)
		}
		if err != nil {
			return fmt.Errorf("the backup failed: %w", err)
		}
		info = m.info
		e.log.Info("created a backup", "id", id, "bytes", info.Bytes, "uploaded", info.UploadedBytes, "pause", info.Pause)
		if info.GapCount > 0 {
			e.log.Error("the backup lacks records", "id", id, "gaps", info.Gaps)
		}
		return nil
	})
	return info, err
}

func (e *Engine) create(ctx context.Context, id string, opts CreateOptions, progress *meter) (*manifest, error) {
	d := &draft{store: e.cfg.Store, clusterID: e.clusterID(), broker: e.route.ID, dir: e.cfg.TempDir, stored: logs{}}
	defer d.close()
	if !opts.Full {
		if err := d.reuseLatest(ctx); err != nil {
			return nil, err
		}
	}
	m, err := e.collect(ctx, d, progress)
	if err != nil {
		return nil, err
	}
	progress.begin(phaseFinishing, 0)
	if err := e.mend(ctx, m); err != nil {
		return nil, err
	}
	m.info.ID, m.info.ClusterID, m.info.Scheduled = id, m.state.ClusterID, opts.Scheduled
	data, err := d.finish(ctx, m)
	if err != nil {
		return nil, err
	}
	if err := e.checkLock(ctx, id); err != nil {
		return nil, err
	}
	return m, data.create(ctx, e.cfg.Store, manifestName(id, m.info.ClusterID))
}

// collect takes cuts until one is uploaded completely.
func (e *Engine) collect(ctx context.Context, d *draft, progress *meter) (m *manifest, err error) {
	pauses := wake.NewBackoff(50*time.Millisecond, 2*time.Second)
	for uploads, since := 0, time.Now(); ; {
		a := e.newAttempt()
		if m, err = a.cut(ctx); err == nil {
			err = a.upload(ctx, m, d, progress)
			uploads, since = uploads+1, time.Now()
		}
		a.end()
		if err == nil || api.CodeOf(err) == api.CodePolicyViolation || uploads == uploadsMax ||
			time.Since(since) > cutPatience || !wake.Pause(ctx, pauses.NextBackOff()) {
			return m, err
		}
		e.log.Debug("taking another cut", "error", err)
	}
}

// upload has the leaders store the cut. It adds what they complete to the draft, also after an error.
func (a *attempt) upload(ctx context.Context, m *manifest, d *draft, progress *meter) error {
	progress.begin(phaseUploading, 0)
	replies, err := a.each(func(id api.BrokerID) (reply, error) {
		u := leaderUpload{progress: progress, received: d.newSpool(), call: func(req request) (reply, error) {
			req.Attempt = a.id
			return a.call(ctx, id, req)
		}}
		if m.state.Level >= feature.BackupPages {
			u.pageBytes = listPageBytes
		}
		result, err := u.run(d.known(a.groups[id]))
		if err == nil && result.Error != "" {
			err = fmt.Errorf("broker %d: %s", id, result.Error)
		}
		return reply{Upload: result}, err
	})
	for _, r := range replies {
		if r.Upload != nil {
			d.add(m, r.Upload)
		}
	}
	return err
}
