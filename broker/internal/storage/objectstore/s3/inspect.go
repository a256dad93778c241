package s3

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// Versioning implements objectstore.Inspector. A bucket whose versioning is suspended makes no new versions.
func (s *Store) Versioning(ctx context.Context) (objectstore.Versioning, error) {
	config, err := s.core.GetBucketVersioning(ctx, s.bucket)
	status := minio.ToErrorResponse(err).StatusCode
	unsupported := status == http.StatusNotImplemented || status == http.StatusMethodNotAllowed
	switch err = wrap("reading the bucket's versioning", err); {
	case unsupported || errors.Is(err, objectstore.ErrDenied):
		return objectstore.Versioning{}, nil
	case err != nil:
		return objectstore.Versioning{}, err
	}
	return objectstore.Versioning{Known: true, Versions: config.Enabled(),
		VersionsExpire: config.Enabled() && s.versionsExpire(ctx)}, nil
}

// versionsExpire reports whether a lifecycle rule deletes old versions of all objects under the prefix. Rules that
// cannot be read count as none.
func (s *Store) versionsExpire(ctx context.Context) bool {
	config, err := s.core.GetBucketLifecycle(ctx, s.bucket)
	return err == nil && slices.ContainsFunc(config.Rules, func(rule lifecycle.Rule) bool {
		f := rule.RuleFilter
		selective := !f.Tag.IsEmpty() || len(f.And.Tags) > 0 ||
			max(f.ObjectSizeLessThan, f.ObjectSizeGreaterThan, f.And.ObjectSizeLessThan, f.And.ObjectSizeGreaterThan) > 0
		covers := !selective && strings.HasPrefix(s.prefix, cmp.Or(rule.Prefix, f.Prefix, f.And.Prefix))
		return rule.Status == "Enabled" && covers && rule.NoncurrentVersionExpiration.NoncurrentDays > 0
	})
}

// Permissions implements objectstore.Permissioner.
func (s *Store) Permissions(op objectstore.Operation) []string {
	var actions, onKey []string
	switch op {
	case objectstore.OpCreate:
		actions, onKey = []string{"s3:PutObject"}, []string{"kms:GenerateDataKey"}
	case objectstore.OpCreateLarge:
		actions, onKey = []string{"s3:PutObject"}, []string{"kms:GenerateDataKey", "kms:Decrypt"}
	case objectstore.OpReplace: // If-Match also needs the permission to read
		actions, onKey = []string{"s3:PutObject", "s3:GetObject"}, []string{"kms:GenerateDataKey"}
	case objectstore.OpGet:
		actions, onKey = []string{"s3:GetObject"}, []string{"kms:Decrypt"}
	case objectstore.OpStat: // without the permission to list, S3 answers 403 for a missing object
		actions = []string{"s3:GetObject", "s3:ListBucket"}
	case objectstore.OpList:
		actions = []string{"s3:ListBucket"}
	case objectstore.OpDelete:
		actions = []string{"s3:DeleteObject"}
	case objectstore.OpAbortUploads:
		actions = []string{"s3:ListBucketMultipartUploads", "s3:ListMultipartUploadParts", "s3:AbortMultipartUpload"}
	case objectstore.OpVersioning:
		actions = []string{"s3:GetBucketVersioning", "s3:GetLifecycleConfiguration"}
	}
	if s.options.KMSKey == "" {
		return actions
	}
	return append(actions, onKey...)
}
