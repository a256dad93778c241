package objectstore

import "context"

// Versioning says whether a bucket keeps the data of overwritten and deleted objects.
type Versioning struct {
	// Known is false if the server cannot tell, or the credentials may not ask. The other fields are then false.
	Known bool
	// Versions is set if the bucket keeps old versions until a lifecycle rule removes them.
	Versions bool
	// VersionsExpire is set if the bucket is known to have such a rule for everything under the store's prefix.
	VersionsExpire bool
	// SoftDelete is set if the bucket keeps deleted and overwritten objects for a retention period.
	SoftDelete bool
}

// Warning says what the settings cost. It is empty if deleted objects free their space, or a lifecycle rule does.
func (v Versioning) Warning() string {
	const manual = ": see docs/operating/object-store.md#versioned-buckets"
	switch {
	case v.Versions && !v.VersionsExpire:
		return "the bucket keeps old versions, so deletions free no space unless a lifecycle rule expires them" + manual
	case v.SoftDelete:
		return "the bucket soft-deletes, so deleted objects are billed until its retention period ends" + manual
	}
	return ""
}

// Inspector is a Store that can read its bucket's settings.
type Inspector interface {
	// Versioning returns the zero value and no error if the request is denied or not implemented.
	Versioning(ctx context.Context) (Versioning, error)
}

// Operation is a kind of request that may need a permission of its own.
type Operation string

// The operations of Store, Aborter and Inspector.
const (
	OpCreate       Operation = "create"
	OpCreateLarge  Operation = "create in parts"
	OpGet          Operation = "get" // also Load
	OpStat         Operation = "stat"
	OpReplace      Operation = "replace"
	OpList         Operation = "list"
	OpDelete       Operation = "delete"
	OpAbortUploads Operation = "abort uploads"
	OpVersioning   Operation = "read versioning"
)

// Permissioner is a Store whose service has named permissions.
type Permissioner interface {
	// Permissions returns the cloud's names of all permissions that an operation needs with the store's options.
	Permissions(op Operation) []string
}
