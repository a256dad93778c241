package format

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/apache/iceberg-go"
)

const (
	// MetadataLogMax is the number of earlier metadata files that Apply keeps in the log, unless the table asks for more.
	MetadataLogMax = 10
	// VersionProperty chooses the format version of a new table. Catalogs do not store it.
	VersionProperty = "format-version"
)

var errIncomplete = errors.New("a field is missing")

// NewMetadata returns the metadata of a new table. It keeps the field IDs of the definition.
func NewMetadata(d Definition, uuid, location string, now time.Time) (*Metadata, error) {
	if v, ok := d.Properties[VersionProperty]; ok && v != strconv.Itoa(Version) {
		return nil, fmt.Errorf("%w: the definition asks for version %.100q", ErrUnsupported, v)
	}
	empty := &Metadata{FormatVersion: Version, UUID: uuid, Location: location}
	return Apply(&Table{Metadata: empty}, Commit{Updates: []Update{
		{Action: addSchema, Schema: d.Schema},
		{Action: addSpec, Spec: &d.Spec},
		SetProperties(d.Properties),
		RemoveProperties(VersionProperty),
	}}, now)
}

// Apply returns the metadata after a commit, and leaves base as it is. It wraps ErrConflict if a requirement fails, or
// if an update was made for an earlier version of the table.
func Apply(base *Table, c Commit, now time.Time) (*Metadata, error) {
	for _, r := range c.Requirements {
		if err := r.check(base.Metadata); err != nil {
			return nil, err
		}
	}
	b := builder{Metadata: base.Metadata.clone(), added: map[int64]int64{}}
	b.LastUpdatedMs = b.NextTimestampMs(now)
	for _, u := range c.Updates {
		if err := b.apply(u); err != nil {
			return nil, fmt.Errorf("applying %.100q: %w", u.Action, err)
		}
	}
	b.logHead(base.Metadata)
	b.logFile(base)
	b.raiseCounters()
	if err := b.validate(); err != nil {
		return nil, err
	}
	if err := b.checkDefaultSpec(); err != nil {
		return nil, err
	}
	return b.Metadata, nil
}

// clone copies the lists and maps that updates change, and shares their elements.
func (m *Metadata) clone() *Metadata {
	c := *m
	c.partitionIDRaised = false
	c.Schemas, c.Specs = slices.Clone(m.Schemas), slices.Clone(m.Specs)
	c.Properties, c.Refs = maps.Clone(m.Properties), maps.Clone(m.Refs)
	c.Snapshots, c.SnapshotLog = slices.Clone(m.Snapshots), slices.Clone(m.SnapshotLog)
	c.MetadataLog = slices.Clone(m.MetadataLog)
	c.Statistics, c.PartitionStatistics = slices.Clone(m.Statistics), slices.Clone(m.PartitionStatistics)
	c.fillDefaults()
	return &c
}

// builder is the metadata during a commit.
type builder struct {
	*Metadata
	addedSchema, addedSpec *int
	added                  map[int64]int64 // the times of the commit's snapshots, by ID
}

func (b *builder) apply(u Update) (err error) {
	switch u.Action {
	case addSchema:
		err = b.addSchema(u.Schema, u.LastColumnID)
	case setCurrentSchema:
		b.CurrentSchemaID, err = chooseID(u.SchemaID, b.addedSchema)
	case addSpec:
		err = b.addSpec(u.Spec)
	case setDefaultSpec:
		b.DefaultSpecID, err = chooseID(u.SpecID, b.addedSpec)
	case addSnapshot:
		err = b.addSnapshot(u.Snapshot)
	case removeSnapshots:
		err = b.removeSnapshots(u.SnapshotIDs)
	case setRef:
		if u.Ref == nil || u.RefName == "" {
			return errIncomplete
		}
		b.Refs[u.RefName] = *u.Ref
	case removeRef:
		delete(b.Refs, u.RefName)
	case setProperties:
		maps.Copy(b.Properties, u.Properties)
	case removeProperties:
		for _, key := range u.Removals {
			delete(b.Properties, key)
		}
	default:
		err = errors.New("the action is not supported")
	}
	return err
}

func chooseID(id, added *int) (int, error) {
	switch {
	case id == nil:
		return 0, errIncomplete
	case *id != lastAdded:
		return *id, nil
	case added == nil:
		return 0, errors.New("the commit has added none")
	}
	return *added, nil
}

func (b *builder) addSchema(s *iceberg.Schema, lastColumnID *int) error {
	if s == nil {
		return errIncomplete
	}
	highest, err := highestFieldID(s.Fields())
	if err != nil {
		return err
	}
	b.LastColumnID = max(b.LastColumnID, highest)
	if lastColumnID != nil {
		b.LastColumnID = max(b.LastColumnID, *lastColumnID)
	}
	if !slices.ContainsFunc(b.Schemas, s.Equals) {
		b.addedSchema = new(b.nextSchemaID())
		b.Schemas = append(b.Schemas, schemaWithID(s, *b.addedSchema))
	}
	return nil
}

func (b *builder) addSpec(given *iceberg.PartitionSpec) error {
	if given == nil {
		return errIncomplete
	}
	spec, err := b.bind(*given)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(b.Specs, func(old iceberg.PartitionSpec) bool { return old.CompatibleWith(&spec) }) {
		return nil
	}
	if err := b.checkPartitionIDs(spec); err != nil {
		return err
	}
	b.Specs = append(b.Specs, spec)
	b.addedSpec = new(spec.ID())
	return nil
}

// bind gives a spec the next ID, and IDs to the fields that have none. It goes through JSON, because iceberg-go's
// constructor accepts specs that its parser refuses.
func (b *builder) bind(given iceberg.PartitionSpec) (spec iceberg.PartitionSpec, _ error) {
	b.raiseCounters()
	last := max(b.LastPartitionID, given.LastAssignedFieldID())
	var fields []iceberg.PartitionField
	for _, f := range given.Fields() {
		if f.FieldID == 0 {
			last++
			f.FieldID = last
		}
		fields = append(fields, f)
	}
	data, err := iceberg.NewPartitionSpecID(b.nextSpecID(), fields...).MarshalJSON()
	if err == nil {
		err = spec.UnmarshalJSON(data)
	}
	return spec, err
}

// checkPartitionIDs requires that a partition field ID means the same in all specs, because readers merge the specs.
func (b *builder) checkPartitionIDs(spec iceberg.PartitionSpec) error {
	earlier := map[int]iceberg.PartitionField{}
	for _, old := range b.Specs {
		for _, f := range old.Fields() {
			earlier[f.FieldID] = f
		}
	}
	for _, f := range spec.Fields() {
		old, used := earlier[f.FieldID]
		if used && (old.SourceID() != f.SourceID() || !old.Transform.Equals(f.Transform)) {
			return fmt.Errorf("%w: the partition field %.100q has the ID %d", ErrConflict, old.Name, f.FieldID)
		}
	}
	return nil
}

// logFile adds the replaced file to the metadata log.
func (b *builder) logFile(base *Table) {
	if base.MetadataLocation != "" {
		b.MetadataLog = append(b.MetadataLog, MetadataLogEntry{base.MetadataLocation, base.Metadata.LastUpdatedMs})
	}
	b.MetadataLog = b.MetadataLog[max(0, len(b.MetadataLog)-b.previousVersions()):]
}
