package tablesmodule

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"path"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/maintain"
	"github.com/flotilla-log/flotilla/broker/internal/tables/restcatalog"
	"github.com/flotilla-log/flotilla/broker/internal/tables/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const (
	// removalTimeout bounds one attempt. The next one continues with the files that are left.
	removalTimeout = 5 * time.Minute
	// The pauses between the attempts of one removal.
	removalRetryFirst, removalRetryLongest = 500 * time.Millisecond, time.Minute
	// lateFilesWait is how long after a drop a conversion can still add files.
	lateFilesWait = convert.Timeout + time.Minute
	// purgePage is the number of files between two checks that a removal still exists.
	purgePage = 1000
)

// externalRemovalName is equal for a topic and its successors, also in a recreated tenant. It does not depend on
// iceberg.table.name, so that one topic's removal neither holds up nor replaces another's.
func externalRemovalName(topic string) string {
	tenant, name := tenancy.Split(topic)
	return "catalog/" + tenant.Name() + "/" + name
}

func removalName(r *state.Removal) string {
	if r.External {
		return externalRemovalName(r.Topic)
	}
	return "files/" + path.Base(r.Location)
}

// remover belongs to the goroutine of Module.removeDropped.
type remover struct {
	*Module
	// tenants is the TenantRevision for which no TenantRemovals are due, or nil.
	tenants *uint64
	visits  map[string]*visit
}

// visit is the next attempt at a removal.
type visit struct {
	at      time.Time
	backoff *wake.Backoff
}

// removeDropped carries out the removals while this broker is the controller. It deletes each record after its work, so
// a crash only repeats work.
func (m *Module) removeDropped(ctx context.Context) {
	r := &remover{Module: m, visits: map[string]*visit{}}
	for ctx.Err() == nil {
		changed := m.route.Metadata.Changed()
		var due <-chan time.Time
		if !m.route.Metadata.IsLeader() {
			r.tenants = nil
		} else if pending := r.pass(ctx, m.route.Metadata.Latest()); pending {
			due = time.After(removalRetryFirst)
		}
		select {
		case <-changed:
		case <-due:
		case <-ctx.Done():
		}
	}
}

func (r *remover) pass(ctx context.Context, s *metadata.State) (pending bool) {
	objects := s.Catalog.Of(catalog.Cluster())
	if r.tenants == nil || *r.tenants != s.TenantRevision {
		r.tenants = new(s.TenantRevision)
		if err := r.followTenants(ctx, s); err != nil {
			r.log.Debug("cannot drop the tables of a deleted tenant; will retry", "error", err)
			r.tenants, pending = nil, true
		}
	}
	maps.DeleteFunc(r.visits, func(name string, _ *visit) bool { return state.Removals.Version(objects, name) == 0 })
	for _, o := range state.Removals.Stored(objects) {
		pending = true
		v := r.visits[o.Name]
		if v == nil {
			v = &visit{backoff: wake.NewBackoff(removalRetryFirst, removalRetryLongest)}
			r.visits[o.Name] = v
		}
		if time.Now().Before(v.at) || !r.route.Metadata.IsLeader() || ctx.Err() != nil {
			continue
		}
		again, err := r.remove(ctx, o.Name)
		if err != nil && ctx.Err() == nil {
			r.log.Warn("cannot remove a dropped table; will retry", "table", o.Name, "error", err)
			again = v.backoff.NextBackOff()
		}
		v.at = time.Now().Add(again)
	}
	return pending
}

// followTenants turns the TenantRemovals of deleted tenants into Removals.
func (r *remover) followTenants(ctx context.Context, s *metadata.State) error {
	entries, err := state.TenantRemovals.List(s.Catalog.Of(catalog.Cluster()))
	for _, e := range entries {
		own := e.Value.ClusterID == s.ClusterID
		if own && s.Tenant(tenancy.Of(e.Value.Topic)) != nil {
			continue
		}
		writes := []api.ObjectWrite{state.TenantRemovals.Delete(e.Name).If(e.Version)}
		if own {
			e.Value.DroppedMs = r.host.Now().UnixMilli()
			writes = append(writes, state.Removals.Put(removalName(&e.Value), e.Value).If(0))
		}
		err = errors.Join(err, r.write(ctx, writes...))
	}
	return err
}

// remove makes one attempt. Unless that fails or finishes the removal, it returns the pause before the next one.
func (r *remover) remove(ctx context.Context, name string) (again time.Duration, _ error) {
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	s, err := r.route.UpToDate(ctx)
	if err != nil {
		return 0, err
	}
	e, err := state.Removals.Get(s.Catalog.Of(catalog.Cluster()), name)
	switch {
	case err != nil || e.Version == 0:
		return 0, err
	case e.Value.ClusterID != s.ClusterID:
	case e.Value.External && r.cfg.Catalog == nil:
		r.log.Warn("a dropped table stays in its external catalog, which the broker no longer uses", "topic", e.Value.Topic)
	case e.Value.External:
		err = r.removeExternal(ctx, &e)
	default:
		again = min(time.UnixMilli(e.Value.DroppedMs).Add(lateFilesWait).Sub(r.host.Now()), lateFilesWait)
		err = r.purgeBuiltin(ctx, &e.Value)
	}
	if err != nil || again > 0 {
		return again, err
	}
	return 0, r.write(ctx, state.Removals.Delete(name).If(e.Version))
}

// purgeBuiltin takes only the last part of the location, so that it also finds the files in a store that has moved.
func (r *remover) purgeBuiltin(ctx context.Context, of *state.Removal) error {
	location := r.files.parent(of.ClusterID, of.Topic) + "/" + path.Base(of.Location)
	files, err := r.files.openBuiltin(of.ClusterID, of.Topic, location)
	if err != nil {
		return err
	}
	return maintain.Purge(ctx, files)
}

// removeExternal stores the table's location, drops the table, and then deletes its files. It updates e.
func (r *remover) removeExternal(ctx context.Context, e *catalog.Entry[state.Removal]) error {
	if err := r.dropExternal(ctx, e); err != nil {
		return err
	}
	of, entry := &e.Value, r.externalEntry(e.Value.Topic, e.Value.Name)
	if of.KeepFiles || of.Location == "" {
		return nil
	}
	files, err := r.files.openExternal(of.ClusterID, of.Location)
	if errors.Is(err, format.ErrOutside) {
		r.log.Warn("the files of a dropped table stay", "topic", of.Topic, "error", err)
		return nil
	}
	if err != nil {
		return err
	}
	confirm := func(ctx context.Context) error {
		return cmp.Or(r.confirm(ctx, e), confirmAbsent(ctx, entry, of.TableUUID))
	}
	return maintain.PurgeOwn(ctx, confirmedFiles{files, confirm}, of.TableUUID)
}

// dropExternal stores the location of a removal's table, and drops the table. It updates e. Any broker may call it,
// because each request to drop follows a compare-and-set of the removal.
func (m *Module) dropExternal(ctx context.Context, e *catalog.Entry[state.Removal]) error {
	if err := m.checkMayDrop(ctx); err != nil {
		return err
	}
	of, entry := &e.Value, m.externalEntry(e.Value.Topic, e.Value.Name)
	t, err := m.loadDropped(ctx, entry, of)
	if t == nil {
		return err
	}
	of.Location, of.TableUUID = t.Location, t.UUID
	if err := m.storeRemoval(ctx, e); err != nil {
		return err
	}
	err = entry.Drop(ctx)
	if !errors.Is(err, restcatalog.ErrDropRefused) {
		return err
	}
	// If the table is missing later, it may have been renamed or hidden, so its files must stay. After a purge, the
	// brokers may have no access to them. The next attempt finds the location again if the table is still there.
	of.Location = ""
	storeErr := m.storeRemoval(ctx, e)
	if storeErr != nil || !errors.Is(err, restcatalog.ErrPurgeRequired) {
		return cmp.Or(storeErr, err)
	}
	return m.purgeEntry(ctx, entry, of)
}

// loadDropped returns the table of a removal, or nil if its name has none or another one. It sets KeepFiles if the
// table's files must stay.
func (m *Module) loadDropped(ctx context.Context, entry restcatalog.Entry, of *state.Removal,
) (*format.Metadata, error) {
	t, err := entry.Identify(ctx)
	switch {
	case errors.Is(err, format.ErrNoTable):
		return nil, nil
	case err != nil:
		return nil, err
	case ownerOf(t) != of.Owner || isAnotherTable(t, of):
		m.log.Warn("the catalog keeps the table of a dropped name, because it is not this topic's", "topic", of.Topic)
		// With another UUID, an earlier attempt may have dropped this topic's table and left its files.
		of.KeepFiles = of.KeepFiles || of.TableUUID == t.UUID
		return nil, nil
	case !of.KeepFiles && !t.GCEnabled():
		m.log.Warn("the files of a dropped table stay, because it has gc.enabled=false", "topic", of.Topic)
		of.KeepFiles = true
	}
	return t, nil
}

// purgeEntry lets the catalog delete the files, unless they are to stay. The request has only the table's name and
// cannot be undone, so the table is checked again directly before it.
func (m *Module) purgeEntry(ctx context.Context, entry restcatalog.Entry, of *state.Removal) error {
	t, err := m.loadDropped(ctx, entry, of)
	if t == nil {
		return err
	}
	if of.KeepFiles {
		m.log.Warn("a table stays in its catalog, which would delete files that must stay", "topic", of.Topic)
		return nil
	}
	return entry.Purge(ctx)
}

// confirmAbsent fails if the catalog has the dropped table again. Another table of its name has other files.
func confirmAbsent(ctx context.Context, entry restcatalog.Entry, tableUUID string) error {
	t, err := entry.Identify(ctx)
	switch {
	case errors.Is(err, format.ErrNoTable):
		return nil
	case err == nil && t.UUID == tableUUID:
		return errors.New("the catalog has the dropped table again")
	}
	return err
}

// storeRemoval writes a removal unless another broker has done so, and updates its version.
func (m *Module) storeRemoval(ctx context.Context, e *catalog.Entry[state.Removal]) error {
	put := state.Removals.Put(e.Name, e.Value).If(e.Version)
	result, err := m.route.Metadata.Propose(ctx, alterCluster(put))
	e.Version = result.Index
	return err
}

func (r *remover) confirm(ctx context.Context, e *catalog.Entry[state.Removal]) error {
	s, err := r.route.UpToDate(ctx)
	if err == nil && state.Removals.Version(s.Catalog.Of(catalog.Cluster()), e.Name) != e.Version {
		return errors.New("another controller has taken over")
	}
	return err
}

// confirmedFiles lists only files that existed before a successful call of confirm. Another program may register a
// dropped table again, and confirm then fails.
type confirmedFiles struct {
	format.Files
	confirm func(context.Context) error
}

func (f confirmedFiles) List(ctx context.Context) iter.Seq2[format.FileInfo, error] {
	return func(yield func(format.FileInfo, error) bool) {
		var page []format.FileInfo
		flush := func() bool {
			if err := f.confirm(ctx); err != nil {
				yield(format.FileInfo{}, err)
				return false
			}
			for _, info := range page {
				if !yield(info, nil) {
					return false
				}
			}
			page = page[:0]
			return true
		}
		for info, err := range f.Files.List(ctx) {
			if err != nil {
				yield(info, err)
				return
			}
			page = append(page, info)
			if len(page) == purgePage && !flush() {
				return
			}
		}
		flush()
	}
}
