package format

import (
	"encoding/json"
	"fmt"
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
