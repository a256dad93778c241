package format

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/apache/iceberg-go"
)

var errNoIdentity = errors.New("the table's UUID or location is missing")

// raiseCounters makes sure that no partition field ID and no sequence number is assigned twice.
func (m *Metadata) raiseCounters() {
	m.LastPartitionID = max(m.LastPartitionID, iceberg.PartitionDataIDStart-1)
	for _, spec := range m.Specs {
		m.LastPartitionID = max(m.LastPartitionID, spec.LastAssignedFieldID())
	}
	for _, s := range m.Snapshots {
		m.LastSequenceNumber = max(m.LastSequenceNumber, s.SequenceNumber)
	}
}

// validate checks what the methods of Metadata and their callers rely on.
func (m *Metadata) validate() error {
	if m.UUID == "" || m.Location == "" {
		return errNoIdentity
	}
	return cmp.Or(m.validateSchemas(), m.validateSpecs(), m.validateSnapshots())
}

func (m *Metadata) validateSchemas() error {
	seen := map[int]bool{}
	for _, s := range m.Schemas {
		if s == nil {
			return errors.New("a schema is null")
		}
		if seen[s.ID] {
			return fmt.Errorf("two schemas have the ID %d", s.ID)
		}
		seen[s.ID] = true
		highest, err := highestFieldID(s.Fields())
		if err != nil {
			return err
		}
		if highest > m.LastColumnID {
			return fmt.Errorf("schema %d has the field ID %d, but the last column ID is %d",
				s.ID, highest, m.LastColumnID)
		}
	}
	if !seen[m.CurrentSchemaID] {
		return fmt.Errorf("the current schema %d does not exist", m.CurrentSchemaID)
	}
	return nil
}

// highestFieldID includes elements, keys and values. It refuses the types that only later formats can store.
func highestFieldID(fields []iceberg.NestedField) (int, error) {
	highest := 0
	for _, f := range fields {
		highest = max(highest, f.ID)
		switch t := f.Type.(type) {
		case nil:
			return 0, fmt.Errorf("the field %.100q has no type", f.Name)
		case iceberg.VariantType, iceberg.GeometryType, iceberg.GeographyType, iceberg.UnknownType,
			iceberg.TimestampNsType, iceberg.TimestampTzNsType:
			return 0, fmt.Errorf("%w: the field %.100q has the type %.100q of version 3", ErrUnsupported, f.Name, t)
		case iceberg.NestedType:
			inner, err := highestFieldID(t.Fields())
			if err != nil {
				return 0, err
			}
			highest = max(highest, inner)
		}
	}
	return highest, nil
}

func (m *Metadata) validateSpecs() error {
	seen := map[int]bool{}
	for _, spec := range m.Specs {
		if seen[spec.ID()] {
			return fmt.Errorf("two partition specs have the ID %d", spec.ID())
		}
		seen[spec.ID()] = true
	}
	if !seen[m.DefaultSpecID] {
		return fmt.Errorf("the default partition spec %d does not exist", m.DefaultSpecID)
	}
	return nil
}

func (m *Metadata) validateSnapshots() error {
	seen := make(map[int64]bool, len(m.Snapshots))
	for _, s := range m.Snapshots {
		if seen[s.ID] {
			return fmt.Errorf("two snapshots have the ID %d", s.ID)
		}
		seen[s.ID] = true
	}
	for name, ref := range m.Refs {
		switch {
		case !seen[ref.SnapshotID]:
			return fmt.Errorf("the ref %.100q names the snapshot %d, which does not exist", name, ref.SnapshotID)
		case ref.Type != Branch && (ref.Type != Tag || name == MainBranch):
			return fmt.Errorf("the ref %.100q cannot have the type %.100q", name, ref.Type)
		}
	}
	return nil
}

// checkDefaultSpec requires that the current schema has the columns by which new files are partitioned.
func (m *Metadata) checkDefaultSpec() error {
	spec := m.Spec()
	for _, f := range spec.Fields() {
		if _, void := f.Transform.(iceberg.VoidTransform); void {
			continue
		}
		source, ok := m.Schema().FindFieldByID(f.SourceID())
		if !ok || !f.Transform.CanTransform(source.Type) {
			return fmt.Errorf("the current schema has no column that fits the partition field %.100q", f.Name)
		}
	}
	return nil
}
