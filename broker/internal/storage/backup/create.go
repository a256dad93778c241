package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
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
		m, err := e.collect(ctx, opts, progress)
		if err == nil {
			progress.begin(phaseFinishing, 0)
			err = e.mend(ctx, m)
		}
		if err == nil {
			m.info.ID, m.info.ClusterID, m.info.Scheduled = id, m.state.ClusterID, opts.Scheduled
			m.count()
			m.info = m.describe(m.state.SortedTopics())
			err = e.commit(ctx, m)
		}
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

// collect takes cuts until one is uploaded completely.
func (e *Engine) collect(ctx context.Context, opts CreateOptions, progress *meter) (m *manifest, err error) {
	stored := uploadResult{Logs: logs{}}
	if !opts.Full {
		if stored.Logs, err = e.reusable(ctx); err != nil {
			return nil, err
		}
	}
	pauses := wake.NewBackoff(50*time.Millisecond, 2*time.Second)
	for uploads, since := 0, time.Now(); ; {
		a := e.newAttempt()
		if m, err = a.cut(ctx); err == nil {
			err = a.upload(ctx, m, &stored, progress)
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

// reusable returns the logs of this cluster's latest backup, without tiered, missing and truncated objects.
func (e *Engine) reusable(ctx context.Context) (logs, error) {
	m, err := loadManifest(ctx, e.cfg.Store, e.clusterID(), Latest, keepRanges)
	if Unusable(err) {
		return logs{}, nil
	}
	if err != nil {
		return nil, err
	}
	gone, err := missingUnder(ctx, e.cfg.Store, dataPrefix(e.clusterID()), m.Logs.all)
	if err != nil {
		return nil, err
	}
	for _, l := range m.Logs {
		l.Ranges = slices.DeleteFunc(l.Ranges, gone)
	}
	return m.Logs, nil
}

// missingUnder tells which extents are not among the objects with a prefix. If among is not nil, the answer holds only
// for those extents, and the other objects of the listing take no memory.
func missingUnder(
	ctx context.Context, store objectstore.Store, prefix string, among iter.Seq[extent],
) (func(extent) bool, error) {
	sizes := map[string]*int64{} // an assignment to the map would replace the key with a second copy of the name
	if among != nil {
		for x := range among {
			sizes[x.Object] = new(int64)
		}
	}
	err := eachObject(ctx, store, prefix, func(o objectstore.Info) error {
		if size := sizes[o.Name]; size != nil {
			*size = o.Size
		} else if among == nil {
			sizes[o.Name] = new(o.Size)
		}
		return nil
	})
	return func(x extent) bool { return sizes[x.Object] == nil || *sizes[x.Object] < x.Offset+x.Info.Size }, err
}

// all yields the Cut, Ranges and Tiered of each log.
func (ls logs) all(yield func(extent) bool) {
	for _, l := range ls {
		for _, list := range [][]extent{{l.Cut}, l.Ranges, l.Tiered} {
			for _, x := range list {
				if !yield(x) {
					return
				}
			}
		}
	}
}

// upload has the leaders store the cut. It adds what they complete to stored, also after an error.
func (a *attempt) upload(ctx context.Context, m *manifest, stored *uploadResult, progress *meter) error {
	progress.begin(phaseUploading, 0)
	replies, err := a.each(func(id api.BrokerID) (reply, error) {
		known := logs{}
		for _, g := range a.groups[id] {
			if l := stored.Logs[g]; l != nil {
				known[g] = &partitionLog{Ranges: l.Ranges, Compaction: l.Compaction}
			}
		}
		rep, err := a.call(ctx, id, request{Attempt: a.id, Step: stepUpload, Known: known})
		for err == nil && rep.Upload == nil {
			before := rep
			rep, err = a.call(ctx, id, request{Attempt: a.id, Step: stepPoll})
			progress.add(rep.DoneBytes-before.DoneBytes, rep.TotalBytes-before.TotalBytes)
		}
		if err == nil && rep.Upload.Error != "" {
			err = fmt.Errorf("broker %d: %s", id, rep.Upload.Error)
		}
		return rep, err
	})
	for _, r := range replies {
		if r.Upload != nil {
			maps.Copy(m.Logs, r.Upload.Logs)
			stored.Bytes += r.Upload.Bytes
		}
	}
	maps.Copy(stored.Logs, m.Logs)
	m.info.UploadedBytes = stored.Bytes
	return err
}

func (m *manifest) count() {
	for _, t := range m.state.AllTopics() {
		if !t.Internal {
			m.info.Topics++
			m.info.Partitions += len(t.Partitions)
		}
	}
	for _, l := range m.Logs {
		m.info.Bytes += l.size()
	}
}

// checkStored finds a leader that has uploaded to another store, such as a directory that is not shared, and tiered
// objects that are lost and not recorded as such. A restore would refuse either backup.
func (e *Engine) checkStored(ctx context.Context, m *manifest) error {
	missing, err := missingUnder(ctx, e.cfg.Store, objectstore.ClusterPrefix(e.clusterID()), m.Logs.all)
	if err != nil {
		return err
	}
	if m.hasLost() && m.state.Level < feature.BackupGaps {
		return errors.New("the feature level rose during the backup: take another one")
	}
	for _, l := range m.Logs {
		if missing(l.Cut) {
			return api.Errorf(api.CodePolicyViolation, "broker %d cannot find object %s: all brokers need the same store",
				e.route.ID, l.Cut.Object)
		}
	}
	if err := m.check(); err != nil {
		return err
	}
	return m.checkTiered(missing)
}

func (m *manifest) checkTiered(missing func(extent) bool) error {
	for _, t := range m.state.SortedTopics() {
		for _, p := range t.Partitions {
			for _, x := range slices.Backward(m.Logs[p.Group].Tiered) {
				if x.isRange() && missing(x) { // the leader has just read the pages
					return api.Errorf(api.CodePolicyViolation,
						"%s: tiered object %s is missing or truncated: put it back, or delete the records before offset %d",
						p, x.Object, x.Info.NextOffset)
				}
			}
		}
	}
	return nil
}

// commit stores the manifest.
func (e *Engine) commit(ctx context.Context, m *manifest) error {
	data, err := m.encode()
	if err == nil {
		err = e.checkStored(ctx, m)
	}
	if err == nil {
		err = e.checkLock(ctx, m.info.ID)
	}
	if err != nil {
		return err
	}
	name, size := manifestName(m.info.ID, m.info.ClusterID), int64(len(data))
	var found objectstore.Info
	err = retry(ctx, func() error {
		err := e.cfg.Store.Create(ctx, name, bytes.NewReader(data), size)
		if err == nil || errors.Is(err, objectstore.ErrConflict) { // a lost response, or a tombstone
			found, err = e.cfg.Store.Stat(ctx, name)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%w: %w", errKeepLock, err)
	}
	if found.Size != size {
		return errAbandoned
	}
	return nil
}
