package tablesmodule

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tables"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/restcatalog"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/state"
)

// removalWait is how long DropTable waits for the controller or the fence before it goes on.
const removalWait = 5 * time.Second

// dropPollEvery is how often DropTable asks the catalog after removalWait.
const dropPollEvery = time.Second

// DropTable implements tables.Operations. It succeeds only once the catalog is without the table.
//
// If files are to be deleted, the removal is stored first, so that no crash leaves them behind. The controller then
// drops the table and deletes them. If they are to stay, an external catalog goes first, because it may refuse that for
// good. A crash after that step leaves a stopped table, which the next call forgets.
func (m *Module) DropTable(ctx context.Context, req tables.DropRequest) (none tables.Dropped, _ error) {
	seen, err := m.settledView(ctx, req.Topic)
	if m.cfg.Catalog != nil && api.CodeOf(err) == api.CodeUnknownTopicOrPartition {
		return none, cmp.Or(m.confirmEarlierDrop(ctx, req), err)
	}
	if err != nil {
		return none, err
	}
	if seen.removing && !seen.table.Exists() {
		return none, m.confirmEarlierDrop(ctx, req)
	}
	removal, err := m.planExternalRemoval(ctx, seen, req.KeepFiles)
	if err != nil {
		return none, err
	}
	result := tables.Dropped{Forgotten: removal == nil && seen.isElsewhere()}
	if removal != nil && req.KeepFiles {
		if err := m.dropEntryOnly(ctx, removal); err != nil {
			return none, err
		}
		removal = nil
	}
	err = m.change(ctx, req.Topic, func(v *view) error {
		switch {
		case v.table == nil || v.table.ID != seen.table.ID: // a concurrent call has dropped it
		case v.table.External || req.KeepFiles:
			v.drop(removal)
		default:
			v.drop(v.ownRemoval())
		}
		return nil
	})
	if err == nil && removal != nil {
		err = m.confirmDrop(ctx, removal)
	}
	return result, err
}

// isElsewhere reports whether the object stands for a table outside this cluster's built-in catalog.
func (v *view) isElsewhere() bool {
	return v.table.External || v.isRestored() || v.table.Replaces != ""
}

// planExternalRemoval returns nil if the catalog has nothing that the drop may remove.
func (m *Module) planExternalRemoval(ctx context.Context, v *view, keepFiles bool) (*state.Removal, error) {
	if !v.external || !v.table.External || v.removing {
		return nil, nil
	}
	t, err := m.identifyExternal(ctx, v)
	if errors.Is(err, format.ErrNoTable) {
		return nil, nil
	}
	if err != nil {
		return nil, api.Errorf(api.CodeStorageError, "cannot drop the table of topic %q: %v", v.name, err)
	}
	owner := ownerOf(t)
	switch {
	case v.mayDrop(owner, t.UUID):
		if !keepFiles && !t.GCEnabled() {
			return nil, api.Errorf(api.CodePolicyViolation, "cannot delete the files of the table of topic %q, because it "+
				"has %s=false: drop it with --keep-files", v.name, format.GCProperty)
		}
		return &state.Removal{ClusterID: v.clusterID, Topic: v.name, KeepFiles: keepFiles, External: true, Owner: owner,
			Name: v.table.Name, TableUUID: t.UUID}, nil
	case hasTable(v.topic) && !v.isRenamed():
		return nil, api.Errorf(api.CodePolicyViolation, "cannot drop the table of topic %q: the catalog's table of that "+
			"name belongs to another cluster, topic or program: drop or rename it there, or choose another name "+
			"with %s, and repeat this command", v.name, settings.TableNameKey)
	}
	return nil, nil
}

// dropEntryOnly drops an external table, and leaves its files.
func (m *Module) dropEntryOnly(ctx context.Context, of *state.Removal) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	wait, endWait := context.WithTimeout(ctx, removalWait)
	defer endWait()
	m.files.Fence.AwaitConfirmed(wait)
	err := m.dropIfUnchanged(ctx, of)
	switch {
	case errors.Is(err, restcatalog.ErrPurgeRequired):
		return api.Errorf(api.CodePolicyViolation, "cannot drop the table of topic %q with --keep-files: %v", of.Topic, err)
	case err != nil:
		return api.Errorf(api.CodeStorageError, "cannot drop the table of topic %q: %v", of.Topic, err)
	}
	return nil
}

// dropIfUnchanged loads the table again, because its name may have passed to another during the wait for the fence.
func (m *Module) dropIfUnchanged(ctx context.Context, of *state.Removal) error {
	if err := m.checkMayDrop(ctx); err != nil {
		return err
	}
	entry := m.externalEntry(of.Topic, of.Name)
	t, err := entry.Identify(ctx)
	switch {
	case errors.Is(err, format.ErrNoTable) || err == nil && isAnotherTable(t, of):
		return nil
	case err != nil:
		return err
	case ownerOf(t) != of.Owner:
		return errors.New("it has just been taken over")
	}
	return entry.Drop(ctx)
}

// checkMayDrop keeps a copy of the cluster from dropping the original's external tables.
func (m *Module) checkMayDrop(ctx context.Context) error {
	if m.files.Store == nil {
		return errNoStore
	}
	return m.files.Fence.CheckDelete(ctx)
}

// confirmEarlierDrop answers a repeated call. No table has begun since the earlier one.
func (m *Module) confirmEarlierDrop(ctx context.Context, req tables.DropRequest) error {
	objects := m.route.Metadata.Latest().Catalog.Of(catalog.Cluster())
	e, err := state.Removals.Get(objects, externalRemovalName(req.Topic))
	switch {
	case err != nil || e.Version == 0:
		return err
	case req.KeepFiles && !e.Value.KeepFiles:
		return api.Errorf(api.CodePolicyViolation, "cannot keep the files of the table of topic %q: an earlier command "+
			"is deleting them", req.Topic)
	}
	return m.confirmDrop(ctx, &e.Value)
}

// confirmDrop waits until the catalog is without the table of a stored removal. Its error has a code after which
// clients do not repeat the call, which could drop the next table.
func (m *Module) confirmDrop(ctx context.Context, of *state.Removal) error {
	wait := askTimeout
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)*9/10)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for pause := min(removalWait, wait/3); ctx.Err() == nil; pause = min(pause, dropPollEvery) {
		ended := m.awaitRemoval(ctx, removalName(of), pause)
		t, err := m.externalEntry(of.Topic, of.Name).Identify(ctx)
		switch {
		case errors.Is(err, format.ErrNoTable) || err == nil && isAnotherTable(t, of):
			return nil
		case ended && err != nil:
			return api.Errorf(api.CodeStorageError, "cannot confirm the drop of the table of topic %q: %v", of.Topic, err)
		case ended:
			return api.Errorf(api.CodePolicyViolation, "the catalog keeps the table of topic %q: the controller's log has "+
				"the reason", of.Topic)
		}
		err = m.attemptDrop(ctx, removalName(of))
		if errors.Is(err, restcatalog.ErrDropRefused) {
			return api.Errorf(api.CodePolicyViolation, "cannot drop the table of topic %q, and the controller keeps "+
				"trying: %v", of.Topic, err)
		}
	}
	return api.Errorf(api.CodeRequestTimedOut, "the catalog has yet to drop the table of topic %q: the controller keeps "+
		"trying, and its log has the reason", of.Topic)
}

// attemptDrop takes the controller's first step for a stored removal, so that the caller gets the catalog's answer. It
// does nothing while the removal has a location, because an earlier request may then still take effect.
func (m *Module) attemptDrop(ctx context.Context, name string) error {
	s := m.route.Metadata.Latest()
	e, err := state.Removals.Get(s.Catalog.Of(catalog.Cluster()), name)
	if err != nil || e.Value.ClusterID != s.ClusterID || e.Value.Location != "" {
		return err
	}
	return m.dropExternal(ctx, &e)
}

// isAnotherTable reports whether a table is not the one that a removal was stored for.
func isAnotherTable(m *format.Metadata, of *state.Removal) bool {
	if of.TableUUID == "" {
		return ownerOf(m) != of.Owner
	}
	return m.UUID != of.TableUUID
}

func (m *Module) awaitRemoval(ctx context.Context, name string, wait time.Duration) (ended bool) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for ctx.Err() == nil {
		changed := m.route.Metadata.Changed()
		if state.Removals.Version(m.route.Metadata.Latest().Catalog.Of(catalog.Cluster()), name) == 0 {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return false
}
