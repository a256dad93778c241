package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// tombstoneAge is how long a tombstone stays. A broker checks its lock right before it writes a manifest.
const tombstoneAge = 24 * time.Hour

// Delete removes a backup of this cluster, and the objects that no other backup needs. Tiered storage removes its own.
func (e *Engine) Delete(ctx context.Context, id string) error {
	return e.exclusively(ctx, func(ctx context.Context, lockID string) error {
		found, err := find(ctx, e.cfg.Store, "", id)
		if err != nil {
			return err
		}
		s, err := e.route.UpToDate(ctx)
		if err != nil {
			return err
		}
		if found.clusterID != s.ClusterID {
			return api.Errorf(api.CodePolicyViolation, "backup %s belongs to cluster %s, and a cluster deletes only its own",
				found.id, found.clusterID)
		}
		for _, t := range pendingTopics(s) {
			if t.Origin.Backup == found.id {
				return api.Errorf(api.CodePolicyViolation, "topic %q is still being restored from backup %s", t.Name, found.id)
			}
		}
		if err := e.deleteObject(ctx, found.Name); err != nil {
			return err
		}
		e.sweep(ctx, lockID)
		return nil
	})
}

func (e *Engine) deleteObject(ctx context.Context, name string) error {
	return nameObject(name, retry(ctx, func() error { return e.cfg.Store.Delete(ctx, name) }))
}

// Referenced tells which of this cluster's objects backups need; while one is running, all of them. The answer holds
// for objects whose trim, or whose topic's deletion, was committed before the call.
func (e *Engine) Referenced(ctx context.Context) (named func(object string) bool, err error) {
	if err := e.checkStore(); err != nil {
		return nil, err
	}
	l, err := e.loadLock(ctx) // before the manifests: a backup writes its own before it unlocks
	if err != nil {
		return nil, err
	}
	if busy, err := e.inUse(ctx, l); busy || err != nil {
		return func(string) bool { return true }, err
	}
	entries, err := listEntries(ctx, e.cfg.Store, e.clusterID())
	if err != nil {
		return nil, err
	}
	names, err := e.namedBy(ctx, entries)
	return func(object string) bool { return names[object] }, err
}

// namedBy returns the objects that manifests name. One that cannot be read may name any, and is an error.
func (e *Engine) namedBy(ctx context.Context, entries []entry) (map[string]bool, error) {
	var key strings.Builder
	for _, found := range entries {
		key.WriteString(found.id)
	}
	return e.referenced.get(ctx, key.String(), func() (map[string]bool, error) {
		names := map[string]bool{}
		for _, found := range entries {
			m, err := found.load(ctx, e.cfg.Store)
			if errors.Is(err, ErrNoBackup) {
				continue
			}
			if err != nil {
				return nil, fmt.Errorf("no objects are deleted while backup %s is unreadable: %w", found.id, err)
			}
			for _, l := range m.Logs {
				for _, x := range l.extents() {
					names[x.Object] = true
				}
			}
		}
		return names, nil
	})
}

// sweep removes what failed and deleted backups have left. The next operation makes up for a failure.
func (e *Engine) sweep(ctx context.Context, lockID string) {
	if err := e.deleteUnnamed(ctx, lockID); err != nil && ctx.Err() == nil {
		e.log.Warn("could not remove unused objects; the next backup will retry", "error", err)
	}
}

func (e *Engine) deleteUnnamed(ctx context.Context, lockID string) error {
	objects, err := listObjects(ctx, e.cfg.Store, dataPrefix(e.clusterID()))
	if err != nil {
		return err
	}
	entries, err := listEntries(ctx, e.cfg.Store, e.clusterID())
	if err != nil {
		return err
	}
	named, err := e.namedBy(ctx, entries)
	if err != nil {
		return err
	}
	// A backup that begins after this check reuses only named objects, so losing the lock later does no harm.
	if err := e.checkLock(ctx, lockID); err != nil {
		return err
	}
	for _, found := range entries {
		if found.Size == int64(len(tombstone)) && e.cfg.Now().Sub(found.Modified) > tombstoneAge {
			objects = append(objects, found.Info)
		}
	}
	for _, o := range objects {
		if named[o.Name] {
			continue
		}
		if err := e.deleteObject(ctx, o.Name); err != nil {
			return err
		}
	}
	return nil
}

func (e *Engine) checkLock(ctx context.Context, id string) error {
	l, err := e.loadLock(ctx)
	if err == nil && l.ID != id {
		err = errAbandoned
	}
	return err
}

var errAbandoned = errors.New("another broker could not reach this one, and has cancelled the operation")
