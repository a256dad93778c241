package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// Several clusters can share a store, so Latest never chooses among them:
//
//   - In a cluster it is that cluster's newest backup. A restored cluster without one uses the one it began from.
//   - Without a cluster, the store must hold the backups of only one.
//   - "latest:" and a cluster's ID is the newest backup of that cluster.

// clustersNamedMax bounds the clusters that errSeveralClusters lists.
const clustersNamedMax = 10

var errSeveralClusters = errors.New("the object store has backups of several clusters")

// IsLatest reports whether an ID stands for the newest backup of some cluster.
func IsLatest(id string) bool { return id == Latest || strings.HasPrefix(id, Latest+":") }

// findLatest returns the newest manifest among entries, which must all be of one cluster, except for tombstones.
func findLatest(ctx context.Context, store objectstore.Store, entries []entry) (entry, error) {
	var newest []entry // of each cluster
	for _, e := range slices.Backward(entries) {
		known := slices.ContainsFunc(newest, func(n entry) bool { return n.clusterID == e.clusterID })
		if known || len(newest) == clustersNamedMax {
			continue
		}
		if _, err := e.read(ctx, store, 0, headerBytesMax); err == nil {
			newest = append(newest, e)
		} else if !errors.Is(err, ErrNoBackup) {
			return e, err
		}
	}
	switch len(newest) {
	case 0:
		return entry{}, ErrNoBackup
	case 1:
		return newest[0], nil
	}
	var choices []string
	for _, e := range newest {
		choices = append(choices, fmt.Sprintf("%s of cluster %s", e.id, e.clusterID))
	}
	return entry{}, fmt.Errorf("%w: give a backup's ID, or %s:CLUSTER-ID. The newest are %s", errSeveralClusters, Latest,
		strings.Join(choices, ", "))
}

// load returns the outline of the manifest that an ID names in this cluster.
func (e *Engine) load(ctx context.Context, id string) (*manifest, error) {
	if id != Latest {
		return loadManifest(ctx, e.cfg.Store, "", id, ignoreExtents)
	}
	s := e.route.Metadata.Latest()
	m, err := loadManifest(ctx, e.cfg.Store, s.ClusterID, Latest, ignoreExtents)
	switch {
	case !errors.Is(err, ErrNoBackup):
		return m, err
	case s.Restored != nil:
		return loadManifest(ctx, e.cfg.Store, "", s.Restored.Backup, ignoreExtents)
	}
	return nil, fmt.Errorf("%w: cluster %s has taken none; for another cluster's, give its ID or %s:CLUSTER-ID",
		ErrNoBackup, s.ClusterID, Latest)
}
