package gcs

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// Versioning implements objectstore.Inspector.
func (s *Store) Versioning(ctx context.Context) (objectstore.Versioning, error) {
	var bucket struct {
		Versioning       struct{ Enabled bool }
		Lifecycle        struct{ Rule []lifecycleRule }
		SoftDeletePolicy struct {
			RetentionDurationSeconds int64 `json:",string"`
		}
	}
	err := s.do(ctx, &request{method: http.MethodGet, path: s.bucketPath,
		query: url.Values{"fields": {"versioning,lifecycle,softDeletePolicy"}}, receive: decodeInto(&bucket)})
	if errors.Is(err, objectstore.ErrDenied) || statusOf(err) == http.StatusNotImplemented {
		return objectstore.Versioning{}, nil
	} else if err != nil {
		return objectstore.Versioning{}, fmt.Errorf("reading the bucket's settings: %w", err)
	}
	expire := slices.ContainsFunc(bucket.Lifecycle.Rule, func(r lifecycleRule) bool {
		return r.expiresVersions(s.prefix)
	})
	return objectstore.Versioning{
		Known: true, Versions: bucket.Versioning.Enabled, VersionsExpire: bucket.Versioning.Enabled && expire,
		SoftDelete: bucket.SoftDeletePolicy.RetentionDurationSeconds > 0,
	}, nil
}

// Permissions implements objectstore.Permissioner. A KMS key adds none, because the project's Cloud Storage service
// agent uses the key, and not the caller.
func (s *Store) Permissions(op objectstore.Operation) []string {
	switch op {
	case objectstore.OpCreate, objectstore.OpCreateLarge:
		return []string{"storage.objects.create"}
	case objectstore.OpReplace:
		return []string{"storage.objects.create", "storage.objects.delete"}
	case objectstore.OpGet, objectstore.OpStat:
		return []string{"storage.objects.get"}
	case objectstore.OpList:
		return []string{"storage.objects.list"}
	case objectstore.OpDelete:
		return []string{"storage.objects.delete"}
	case objectstore.OpVersioning:
		return []string{"storage.buckets.get"}
	}
	return nil
}
