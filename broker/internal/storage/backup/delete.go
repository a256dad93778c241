package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/bloom"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// tombstoneAge is how long a tombstone stays. A broker checks its lock right before it writes a manifest.
const tombstoneAge = 24 * time.Hour

// deletionsAtOnce is how many unused objects a sweep collects before it deletes them.
const deletionsAtOnce = 1000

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
// for objects whose trim, or whose topic's deletion, was committed before the call. In rare cases it includes an
// object that no backup needs; see bloom.Filter.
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
	if err != nil {
		return nil, err
	}
	return names.MayHave, nil
}

// namedBy returns the objects that manifests name. One that cannot be read may name any, and is an error.
func (e *Engine) namedBy(ctx context.Context, entries []entry) (*bloom.Filter, error) {
	var key strings.Builder
	var size int64
	for _, found := range entries {
		key.WriteString(found.id)
		size += found.Size
	}
	return e.referenced.get(ctx, key.String(), func() (*bloom.Filter, error) {
		// A name and its checksum take about 20 bytes of a stored manifest.
		names := bloom.New(size)
		for _, found := range entries {
			_, err := found.load(ctx, e.cfg.Store, func(x listed) error {
				names.Add(x.Object)
				return nil
			})
			if err != nil && !errors.Is(err, ErrNoBackup) {
				return nil, fmt.Errorf("no objects are deleted while backup %s is unreadable: %w", found.id, err)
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
	entries, err := listEntries(ctx, e.cfg.Store, e.clusterID())
	if err != nil {
		return err
	}
	named, err := e.namedBy(ctx, entries)
	if err != nil {
		return err
	}
	var unused []string
	err = eachObject(ctx, e.cfg.Store, dataPrefix(e.clusterID()), func(o objectstore.Info) error {
		if !named.MayHave(o.Name) {
			unused = append(unused, o.Name)
		}
		if len(unused) < deletionsAtOnce {
			return nil
		}
		full := unused
		unused = nil
		return e.deleteListed(ctx, lockID, full)
	})
	if err != nil {
		return err
	}
	for _, found := range entries {
		if found.Size == int64(len(tombstone)) && e.cfg.Now().Sub(found.Modified) > tombstoneAge {
			unused = append(unused, found.Name)
		}
	}
	return e.deleteListed(ctx, lockID, unused)
}

// deleteListed removes objects that were listed before the call. A lost lock never returns, so the check proves that no
// other backup began before the listing. A backup that begins after the check reuses only named objects, so losing the
// lock later does no harm.
func (e *Engine) deleteListed(ctx context.Context, lockID string, names []string) error {
	if err := e.checkLock(ctx, lockID); err != nil {
		return err
	}
	for _, name := range names {
		if err := e.deleteObject(ctx, name); err != nil {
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
