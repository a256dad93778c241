package format

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/apache/iceberg-go"
)

const (
	// Version is the only format version that this package reads and writes.
	Version = 2
	// MainBranch is the branch that queries read by default.
	MainBranch = "main"
	// Branch and Tag are the values of Ref.Type.
	Branch, Tag = "branch", "tag"
)

// Metadata is the content of a metadata file. Goroutines may share it, and so nobody may change it. The file's
// current-snapshot-id is the ref MainBranch here.
type Metadata struct {
	FormatVersion       int                       `json:"format-version"`
	UUID                string                    `json:"table-uuid"`
	Location            string                    `json:"location"`
	LastSequenceNumber  int64                     `json:"last-sequence-number"`
	LastUpdatedMs       int64                     `json:"last-updated-ms"`
	LastColumnID        int                       `json:"last-column-id"`
	LastPartitionID     int                       `json:"last-partition-id"`
	Schemas             []*iceberg.Schema         `json:"schemas"`
	CurrentSchemaID     int                       `json:"current-schema-id"`
	Specs               []iceberg.PartitionSpec   `json:"partition-specs"`
	DefaultSpecID       int                       `json:"default-spec-id"`
	SortOrders          []SortOrder               `json:"sort-orders"`
	DefaultSortOrderID  int                       `json:"default-sort-order-id"`
	Properties          map[string]string         `json:"properties"`
	Snapshots           []Snapshot                `json:"snapshots"`
	Refs                map[string]Ref            `json:"refs"`
	SnapshotLog         []SnapshotLogEntry        `json:"snapshot-log"`
	MetadataLog         []MetadataLogEntry        `json:"metadata-log"`
	Statistics          []StatisticsFile          `json:"statistics,omitempty"`
	PartitionStatistics []PartitionStatisticsFile `json:"partition-statistics,omitempty"`

	// partitionIDRaised is set if the catalog has a lower LastPartitionID, so that a requirement of it would always fail.
	partitionIDRaised bool
}

// MetadataLogEntry names an earlier metadata file.
type MetadataLogEntry struct {
	File        string `json:"metadata-file"`
	TimestampMs int64  `json:"timestamp-ms"`
}

// SnapshotLogEntry says when a snapshot became the head of main.
type SnapshotLogEntry struct {
	SnapshotID  int64 `json:"snapshot-id"`
	TimestampMs int64 `json:"timestamp-ms"`
}

// Ref is a branch or a tag.
type Ref struct {
	SnapshotID         int64  `json:"snapshot-id"`
	Type               string `json:"type"`
	MinSnapshotsToKeep *int   `json:"min-snapshots-to-keep,omitempty"`
	MaxSnapshotAgeMs   *int64 `json:"max-snapshot-age-ms,omitempty"`
	MaxRefAgeMs        *int64 `json:"max-ref-age-ms,omitempty"`
}

// Snapshot is the state of a table after a commit.
type Snapshot struct {
	ID             int64             `json:"snapshot-id"`
	ParentID       *int64            `json:"parent-snapshot-id,omitempty"`
	SequenceNumber int64             `json:"sequence-number"`
	TimestampMs    int64             `json:"timestamp-ms"`
	ManifestList   string            `json:"manifest-list"`
	Summary        map[string]string `json:"summary,omitempty"`
	SchemaID       *int              `json:"schema-id,omitempty"`
}

// SortOrder is an order that writers may give the rows of a file. The ID 0 stands for none.
type SortOrder struct {
	ID     int         `json:"order-id"`
	Fields []SortField `json:"fields"`
}

// SortField is a term of a SortOrder.
type SortField struct {
	SourceID  int    `json:"source-id"`
	Transform string `json:"transform"`
	Direction string `json:"direction"`
	NullOrder string `json:"null-order"`
}

// StatisticsFile is a Puffin file that another program has written.
type StatisticsFile struct {
	SnapshotID  int64             `json:"snapshot-id"`
	Path        string            `json:"statistics-path"`
	Bytes       int64             `json:"file-size-in-bytes"`
	FooterBytes int64             `json:"file-footer-size-in-bytes"`
	KeyMetadata string            `json:"key-metadata,omitempty"`
	Blobs       []json.RawMessage `json:"blob-metadata"`
}

// PartitionStatisticsFile is a file with the statistics of each partition, which another program has written.
type PartitionStatisticsFile struct {
	SnapshotID int64  `json:"snapshot-id"`
	Path       string `json:"statistics-path"`
	Bytes      int64  `json:"file-size-in-bytes"`
}

// Schema returns the current schema.
func (m *Metadata) Schema() *iceberg.Schema { return m.SchemaByID(m.CurrentSchemaID) }

// SchemaByID returns a schema, or nil.
func (m *Metadata) SchemaByID(id int) *iceberg.Schema {
	for _, s := range m.Schemas {
		if s.ID == id {
			return s
		}
	}
	return nil
}

// Spec returns the default partition spec.
func (m *Metadata) Spec() iceberg.PartitionSpec {
	spec, _ := m.SpecByID(m.DefaultSpecID)
	return spec
}

// SpecByID returns a partition spec.
func (m *Metadata) SpecByID(id int) (iceberg.PartitionSpec, bool) {
	for _, spec := range m.Specs {
		if spec.ID() == id {
			return spec, true
		}
	}
	return iceberg.PartitionSpec{}, false
}

// Current returns the head of the main branch, or nil.
func (m *Metadata) Current() *Snapshot {
	ref, ok := m.Refs[MainBranch]
	if !ok {
		return nil
	}
	return m.SnapshotByID(ref.SnapshotID)
}

// SnapshotByID returns a snapshot, or nil.
func (m *Metadata) SnapshotByID(id int64) *Snapshot {
	for i := range slices.Backward(m.Snapshots) {
		if m.Snapshots[i].ID == id {
			return &m.Snapshots[i]
		}
	}
	return nil
}

// NextTimestampMs returns the time for a new snapshot, which is not before the table's last change. Java's catalogs
// and readers refuse a table whose times go back by more than a minute.
func (m *Metadata) NextTimestampMs(now time.Time) int64 { return max(now.UnixMilli(), m.LastUpdatedMs) }
