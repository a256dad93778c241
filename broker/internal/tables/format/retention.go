package format

import (
	"fmt"
	"strconv"
	"strings"
)

// Iceberg's table properties that restrict deletion. history.expire.max-ref-age-ms is missing, because Flotilla removes
// no branch or tag.
const (
	GCProperty               = "gc.enabled"
	SnapshotAgeProperty      = "history.expire.max-snapshot-age-ms"
	SnapshotCountProperty    = "history.expire.min-snapshots-to-keep"
	PreviousVersionsProperty = "write.metadata.previous-versions-max"
)

// GCEnabled reports whether the table's snapshots and files may be deleted. If not, versions that this metadata does
// not show may use them. As in Iceberg's Java library, any value but "true" means false.
func (m *Metadata) GCEnabled() bool {
	value, set := m.Properties[GCProperty]
	return !set || strings.EqualFold(value, "true")
}

// Retention says which snapshots of a branch must stay: the newest Count, and those that are at most AgeMs old. A field
// is 0 if it is not set.
type Retention struct{ AgeMs, Count int64 }

// Retention returns the table's default for its branches. It fails if a property is malformed.
func (m *Metadata) Retention() (r Retention, err error) {
	r.AgeMs, err = m.wholeNumber(SnapshotAgeProperty)
	if err != nil {
		return r, err
	}
	r.Count, err = m.wholeNumber(SnapshotCountProperty)
	return r, err
}

// Of returns the retention of a branch, whose own settings replace the table's.
func (r Retention) Of(branch Ref) Retention {
	if branch.MaxSnapshotAgeMs != nil {
		r.AgeMs = *branch.MaxSnapshotAgeMs
	}
	if branch.MinSnapshotsToKeep != nil {
		r.Count = int64(*branch.MinSnapshotsToKeep)
	}
	return r
}

// previousVersions returns how many earlier metadata files the log keeps, and so protects from the removal of orphans.
func (m *Metadata) previousVersions() int {
	n, _ := strconv.Atoi(m.Properties[PreviousVersionsProperty])
	return max(n, MetadataLogMax)
}

// wholeNumber returns 0 for a property that is not set.
func (m *Metadata) wholeNumber(property string) (int64, error) {
	value, set := m.Properties[property]
	if !set {
		return 0, nil
	}
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("the table property %s is %.40q, and must be a whole number of 0 or more", property, value)
	}
	return n, nil
}
