// Package settings has the iceberg.* settings of a topic. The metadata's state machine checks them, so the package
// imports no table format.
package settings

import (
	"errors"
	"time"
)

// ErrRawEnvelope is the error for Table.Debezium in the mode Raw.
var ErrRawEnvelope = errors.New("iceberg.envelope=debezium needs decoded values: set iceberg.mode to schema or latest")

// The keys of the settings.
const (
	ModeKey              = "iceberg.mode"
	StartKey             = "iceberg.start"
	SubjectKey           = "iceberg.subject"
	TableNameKey         = "iceberg.table.name"
	CommitKey            = "iceberg.commit.ms"
	PartitionByKey       = "iceberg.partition.by"
	MaxBacklogKey        = "iceberg.max.backlog.bytes"
	BacklogPolicyKey     = "iceberg.backlog.policy"
	DeleteWithTopicKey   = "iceberg.delete.with.topic"
	MaintenanceKey       = "iceberg.maintenance"
	SnapshotRetentionKey = "iceberg.snapshot.retention.ms"
	UpsertKey            = "iceberg.upsert"
	EnvelopeKey          = "iceberg.envelope"
)

// Mode says how the value of a record becomes columns.
type Mode string

// The modes.
const (
	Off    Mode = "off"
	Raw    Mode = "raw"    // one column of bytes
	Schema Mode = "schema" // by the schema that each record names
	Latest Mode = "latest" // plain JSON, by the subject's latest schema
)

// Table has the settings of one topic's table.
type Table struct {
	Mode Mode
	// StartAtEnd makes a new table leave out the records that exist when it is created.
	StartAtEnd bool
	// Subject is the subject for Latest, without a tenant's prefix. Empty: TOPIC-value.
	Subject string
	// Name is the name of a new table in an external catalog. Empty: that of the topic.
	Name        string
	CommitEvery time.Duration
	// PartitionBy is empty for a table without partitions.
	PartitionBy []PartitionField
	// MaxBacklogBytes limits the bytes of one partition that the table has yet to commit. Negative: no limit.
	MaxBacklogBytes int64
	// SkipBacklog lets retention and compaction pass the table beyond MaxBacklogBytes. Otherwise producers are refused.
	SkipBacklog       bool
	DeleteWithTopic   bool
	Maintenance       bool
	SnapshotRetention time.Duration
	// Upsert makes a new table hold one row per key.
	Upsert bool
	// Debezium says that values are Debezium's change events, whose rows the table holds.
	Debezium bool
}

// PartitionField is one term of iceberg.partition.by.
type PartitionField struct {
	// Column is the path of a column, such as flotilla, timestamp.
	Column []string
	// Transform has the spelling of Iceberg's metadata: identity, year, month, day, hour, bucket[N] or truncate[W].
	Transform string
}
