package azure

import (
	"context"
	"errors"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// sampleBlobs is how many blobs Versioning lists.
const sampleBlobs = 100

// Versioning implements objectstore.Inspector. Only Azure's management API has the setting for versioning, so the
// answer comes from the version ID of the last write, or else from those of a sample of blobs. Soft delete is a setting
// of the account, which a role or a SAS for one container may not read. A deleted blob in the sample also shows it.
func (s *Store) Versioning(ctx context.Context) (objectstore.Versioning, error) {
	account, err := s.clients.current()
	if err != nil {
		return objectstore.Versioning{}, err
	}
	var versions, softDelete *bool // nil while unknown
	properties, err := account.GetProperties(ctx, nil)
	if err == nil {
		softDelete = new(value(value(properties.DeleteRetentionPolicy).Enabled))
	} else if !unanswerable(err) {
		return objectstore.Versioning{}, wrap("reading the properties of the account", err)
	}
	versions = s.versioned.Load()
	if versions == nil || softDelete == nil {
		sample, err := s.sample(ctx)
		if err != nil {
			return objectstore.Versioning{}, wrap("listing blobs", err)
		}
		// A blob without a version ID proves nothing, because it can be older than the setting.
		for _, item := range sample {
			if versions == nil && value(item.VersionID) != "" {
				versions = new(true)
			}
			if softDelete == nil && value(item.Deleted) {
				softDelete = new(true)
			}
		}
	}
	v := objectstore.Versioning{Versions: value(versions), SoftDelete: value(softDelete)}
	v.Known = v.Versions || v.SoftDelete || versions != nil && softDelete != nil
	return v, nil
}

// sample returns the first blobs under the prefix, including soft-deleted ones, or none if it may not list them.
func (s *Store) sample(ctx context.Context) ([]*container.BlobItem, error) {
	page, err := s.flatPage(ctx, &container.ListBlobsFlatOptions{Prefix: new(s.cfg.KeyPrefix()),
		MaxResults: new(int32(sampleBlobs)), Include: container.ListBlobsInclude{Deleted: true}})
	if unanswerable(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return page.Segment.BlobItems, nil
}

// unanswerable reports whether the service has denied a request or does not implement it.
func unanswerable(err error) bool {
	response, ok := errors.AsType[*azcore.ResponseError](err)
	if !ok {
		return false
	}
	switch response.StatusCode {
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotImplemented:
		return true
	}
	return false
}

// Permissions implements objectstore.Permissioner, with the actions of Azure's roles. A write also reads, to recognize
// its own blob after a lost response.
func (s *Store) Permissions(op objectstore.Operation) []string {
	const (
		services = "Microsoft.Storage/storageAccounts/blobServices/"
		blobs    = services + "containers/blobs/"
	)
	switch op {
	case objectstore.OpCreate, objectstore.OpCreateLarge, objectstore.OpReplace:
		return []string{blobs + "write", blobs + "read"}
	case objectstore.OpGet, objectstore.OpStat, objectstore.OpList:
		return []string{blobs + "read"}
	case objectstore.OpDelete:
		return []string{blobs + "delete"}
	case objectstore.OpVersioning:
		return []string{services + "read"}
	}
	return nil
}
