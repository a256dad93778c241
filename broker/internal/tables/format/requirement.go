package format

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// The types of requirements.
const (
	assertUUID            = "assert-table-uuid"
	assertRef             = "assert-ref-snapshot-id"
	assertSchema          = "assert-current-schema-id"
	assertLastColumnID    = "assert-last-assigned-field-id"
	assertSpec            = "assert-default-spec-id"
	assertLastPartitionID = "assert-last-assigned-partition-id"
	assertSortOrder       = "assert-default-sort-order-id"
)

// Requirement is a condition of a commit. Type says which of the other fields are set.
type Requirement struct {
	Type string `json:"type"`
	UUID string `json:"uuid,omitempty"`
	Ref  string `json:"ref,omitempty"`
	// SnapshotID is nil if Ref must not exist.
	SnapshotID         *int64 `json:"snapshot-id,omitempty"`
	CurrentSchemaID    *int   `json:"current-schema-id,omitempty"`
	LastColumnID       *int   `json:"last-assigned-field-id,omitempty"`
	DefaultSpecID      *int   `json:"default-spec-id,omitempty"`
	LastPartitionID    *int   `json:"last-assigned-partition-id,omitempty"`
	DefaultSortOrderID *int   `json:"default-sort-order-id,omitempty"`
}

// MarshalJSON writes null for the snapshot of a ref that must not exist, because the protocol requires the field.
func (r Requirement) MarshalJSON() ([]byte, error) {
	type plain Requirement
	if r.Type != assertRef {
		return json.Marshal(plain(r))
	}
	return json.Marshal(struct {
		plain
		SnapshotID *int64 `json:"snapshot-id"`
	}{plain(r), r.SnapshotID})
}

// Unchanged requires that a table has the UUID, the head of main, the current schema, the last column ID and the
// default spec that it has in base.
func Unchanged(base *Metadata) []Requirement {
	head := Requirement{Type: assertRef, Ref: MainBranch}
	if main, ok := base.Refs[MainBranch]; ok {
		head.SnapshotID = &main.SnapshotID
	}
	return []Requirement{
		{Type: assertUUID, UUID: base.UUID},
		head,
		{Type: assertSchema, CurrentSchemaID: new(base.CurrentSchemaID)},
		{Type: assertLastColumnID, LastColumnID: new(base.LastColumnID)},
		{Type: assertSpec, DefaultSpecID: new(base.DefaultSpecID)},
	}
}

// NewCommit returns a commit of updates that were made for base. It requires Unchanged, and what else they rely on.
func NewCommit(base *Metadata, updates []Update) Commit {
	has := func(action string) bool {
		return slices.ContainsFunc(updates, func(u Update) bool { return u.Action == action })
	}
	required := Unchanged(base)
	if has(addSpec) && !base.partitionIDRaised {
		required = append(required, Requirement{Type: assertLastPartitionID, LastPartitionID: new(base.LastPartitionID)})
	}
	// Java's catalogs remove a ref together with its snapshot. No requirement can rule out a new ref.
	if has(removeSnapshots) {
		for _, name := range slices.Sorted(maps.Keys(base.Refs)) {
			if name != MainBranch {
				required = append(required, Requirement{Type: assertRef, Ref: name, SnapshotID: new(base.Refs[name].SnapshotID)})
			}
		}
	}
	return Commit{Requirements: required, Updates: updates}
}

// CheckBase wraps ErrConflict unless a snapshot that was written for base can be added to m. A commit to another branch
// takes the snapshot's sequence number and fails no requirement, so a catalog may not report that as a conflict.
func (m *Metadata) CheckBase(base *Metadata) error {
	for _, r := range Unchanged(base) {
		if err := r.check(m); err != nil {
			return err
		}
	}
	if m.LastSequenceNumber > base.LastSequenceNumber {
		return fmt.Errorf("%w: another snapshot has the sequence number %d", ErrConflict, m.LastSequenceNumber)
	}
	return nil
}

func (r Requirement) check(m *Metadata) error {
	switch r.Type {
	case assertUUID:
		return expect("the UUID", &r.UUID, m.UUID)
	case assertRef:
		return r.checkRef(m)
	case assertSchema:
		return expect("the current schema", r.CurrentSchemaID, m.CurrentSchemaID)
	case assertLastColumnID:
		return expect("the last column ID", r.LastColumnID, m.LastColumnID)
	case assertSpec:
		return expect("the default partition spec", r.DefaultSpecID, m.DefaultSpecID)
	case assertLastPartitionID:
		return expect("the last partition field ID", r.LastPartitionID, m.LastPartitionID)
	case assertSortOrder:
		return expect("the default sort order", r.DefaultSortOrderID, m.DefaultSortOrderID)
	}
	return fmt.Errorf("the requirement %.100q is not supported", r.Type)
}

func (r Requirement) checkRef(m *Metadata) error {
	ref, exists := m.Refs[r.Ref]
	switch {
	case exists && r.SnapshotID == nil:
		return fmt.Errorf("%w: the ref %.100q has been created", ErrConflict, r.Ref)
	case !exists && r.SnapshotID != nil:
		return fmt.Errorf("%w: the ref %.100q does not exist", ErrConflict, r.Ref)
	case exists:
		return expect(fmt.Sprintf("the snapshot of the ref %.100q", r.Ref), r.SnapshotID, ref.SnapshotID)
	}
	return nil
}

func expect[T comparable](what string, want *T, got T) error {
	switch {
	case want == nil:
		return fmt.Errorf("the requirement for %s has no value", what)
	case *want != got:
		return fmt.Errorf("%w: %s is %v, not %v", ErrConflict, what, got, *want)
	}
	return nil
}
