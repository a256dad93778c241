package storageadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage"
	"github.com/flotilla-log/flotilla/broker/internal/storage/backup"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// TakeOwnership implements storage.Admin.
func (a *Admin) TakeOwnership(ctx context.Context, _ struct{}) (struct{}, error) {
	return a.TakeOwnershipWith(ctx, storage.OwnershipRequest{})
}

// TakeOwnershipWith implements storage.Repairer.
func (a *Admin) TakeOwnershipWith(ctx context.Context, req storage.OwnershipRequest) (none struct{}, _ error) {
	if a.cfg.Store == nil {
		return none, api.Errorf(api.CodePolicyViolation, "broker %d has no object store: set --object-store", a.route.ID)
	}
	if !req.Force {
		lack, err := a.findLack(ctx)
		if err != nil {
			return none, ownershipError(err)
		}
		if lack != "" {
			return none, api.Errorf(api.CodePolicyViolation, "the object store of broker %d %s: check its --object-store, "+
				"or use --force if these objects are lost for good", a.route.ID, lack)
		}
	}
	return none, ownershipError(a.cfg.Fence.TakeOwnership(ctx))
}

func ownershipError(err error) error {
	if _, coded := errors.AsType[*api.Error](err); err != nil && !coded {
		return api.Errorf(api.CodeStorageError, "taking ownership of the object store: %v", err)
	}
	return err
}

// findLack says what the store lacks of this cluster's objects. It compares only the total size of the tiered ones.
func (a *Admin) findLack(ctx context.Context) (string, error) {
	s := a.route.Metadata.Latest()
	if !s.ObjectStore.InUse() {
		return "", nil
	}
	status, err := a.DescribeStorage(ctx, struct{}{})
	if err != nil {
		return "", err
	}
	objects, tieredBytes, err := a.countStored(ctx, s.ClusterID, status.RemoteBytes)
	switch {
	case err != nil:
		return "", err
	case tieredBytes < status.RemoteBytes:
		return fmt.Sprintf("has only %d of the cluster's %d tiered bytes", tieredBytes, status.RemoteBytes), nil
	case objects == 0 && s.ObjectStore.Agreed:
		return fmt.Sprintf("has no objects of cluster %s", s.ClusterID), nil
	case status.LastBackupMs == 0:
		return "", nil
	}
	list, err := a.cfg.Backups.List(ctx)
	if err != nil || slices.ContainsFunc(list, func(b backup.Info) bool { return b.ClusterID == s.ClusterID }) {
		return "", err
	}
	return "has none of the cluster's backups", nil
}

// countStored counts a cluster's objects, except those for fencing, until it has found enough tiered bytes.
func (a *Admin) countStored(
	ctx context.Context, clusterID string, enough int64,
) (objects int, tieredBytes int64, _ error) {
	prefix := objectstore.ClusterPrefix(clusterID)
	for o, err := range a.cfg.Store.List(ctx, prefix) {
		if err != nil {
			return 0, 0, err
		}
		if o.Name == objectstore.OwnerName(clusterID) || o.Name == objectstore.ChallengeName(clusterID) {
			continue
		}
		objects++
		if !strings.HasPrefix(o.Name, prefix+"backup/") && !strings.HasPrefix(o.Name, objectstore.TablesPrefix(clusterID)) {
			tieredBytes += o.Size
		}
		if tieredBytes >= enough {
			break
		}
	}
	return objects, tieredBytes, nil
}

// Problems fail the check of the cluster's status while this broker may be unable to read the cluster's objects, so
// that a rolling restart stops at the first broker with the wrong store. A cluster that has only taken backups can do
// without its store.
func (a *Admin) Problems() []api.PartitionProblem {
	if a.cfg.Store == nil {
		if !a.cfg.HoldsTiered() {
			return nil
		}
		return []api.PartitionProblem{
			api.ClusterProblem("broker %d has tiered partitions and no object store: set --object-store", a.route.ID),
		}
	}
	if err := a.cfg.Fence.Doubt(); err != nil {
		return []api.PartitionProblem{
			api.ClusterProblem("broker %d cannot use the cluster's object store: %s", a.route.ID, oneLine(err.Error())),
		}
	}
	return nil
}
