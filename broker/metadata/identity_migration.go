package metadata

import "github.com/flotilla-log/flotilla/proto/feature"

// migratedIdentityVersion is the format version of broker.json in a directory that was migrated from the first release.
// Releases that cannot read such a directory know version 1 only, and refuse it.
const migratedIdentityVersion = 2

// The values of identityRecord.Migration.
const (
	migrationStarted  = "started"
	migrationComplete = "complete"
)

// Migrating says whether a migration of the data directory has begun and not ended.
func (i *Identity) Migrating() bool { return i.record().Migration == migrationStarted }

// Migrated says whether the data directory was migrated from the first release.
func (i *Identity) Migrated() bool { return i.record().Migration == migrationComplete }

// BeginMigration durably closes the data directory to earlier releases.
func (i *Identity) BeginMigration() error {
	return i.update(func(r *identityRecord) error {
		r.FormatVersion, r.Migration = migratedIdentityVersion, migrationStarted
		if r.ClusterID != "" || r.Pledge != nil { // otherwise the broker may yet join a cluster of any level
			r.Level = feature.Migration
		}
		return nil
	})
}

// EndMigration durably records that the data directory has all its new files.
func (i *Identity) EndMigration() error {
	return i.update(func(r *identityRecord) error { r.Migration = migrationComplete; return nil })
}
