// Package tables is what front ends know of the Iceberg tables of topics. Package tablesmodule implements it.
//
//	settings     the iceberg.* settings of a topic
//	state        what the cluster's metadata holds about a table
//	format       table metadata, commits, and the interfaces of catalogs and files
//	builtin      the built-in catalog's commits
//	restcatalog  the client of an external catalog
//	columns      the table's schema and partition spec
//	datafile     Parquet files
//	snapshots    manifests and manifest lists
//	connectjson  the records of Kafka Connect's JsonConverter
//	debezium     the rows in Debezium's change events
//	edit         position deletes and replaced files, in a new snapshot
//	keyid        the identity of decoded keys
//	upsert       the search for the rows that records supersede
//	convert      a leader's conversion of records to files
//	commit       the committer of a table, with the design and its invariants
//	maintain     expiry, merging and the removal of orphans
package tables

import (
	"context"
	"encoding/json"

	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/state"
)

// Operations are served by any broker. A table is known by the name of its topic, and has that topic's ACLs.
type Operations interface {
	// ListTables needs Describe on each topic. It reads only the cluster's metadata.
	ListTables(context.Context, ListRequest) (List, error)
	// DescribeTable needs Describe. It fails with api.CodeUnknownTopicOrPartition if there is no such table.
	DescribeTable(context.Context, Ref) (Table, error)
	// LoadTable returns the metadata of a table in the built-in catalog. That has values of columns, so it needs Read.
	LoadTable(context.Context, Ref) (Loaded, error)
	// ResumeTable lets a stopped table continue, also one that another cluster has written. The committer compares the
	// table with the log again, and stops again if they differ. It needs AlterConfigs and Read.
	ResumeTable(context.Context, Ref) (Table, error)
	// ReconvertTable begins to convert the table's error rows again, in place of any reconversion that is under way. It
	// needs AlterConfigs and Read.
	ReconvertTable(context.Context, Ref) (Table, error)
	// DropTable removes a table from its catalog. If the topic still has iceberg.mode, a new table begins. It needs
	// Delete.
	DropTable(context.Context, DropRequest) (Dropped, error)
}

// Ref names a table by its topic, which may have been deleted.
type Ref struct{ Topic string }

// ListRequest asks for all tables that the caller may see.
type ListRequest struct{}

// List has tables, sorted by topic.
type List struct {
	// Namespace is the caller's namespace in the catalog.
	Namespace string
	// External is set if the tables are in an external catalog, so that the built-in one has none.
	External bool
	Tables   []Table
}

// DropRequest drops a table.
type DropRequest struct {
	Ref
	// KeepFiles leaves the table's files in the store.
	KeepFiles bool
}

// Dropped says what a drop has done.
type Dropped struct {
	// Forgotten is set if the cluster has only forgotten the table, and has changed no catalog and no file. The table
	// belongs to another cluster, or the brokers' catalog does not have it.
	Forgotten bool
}

// State is the state of a table. The values appear in the gRPC API, the CLI and the metrics, and never change.
type State string

// The states.
const (
	Starting State = "starting" // the table does not exist yet
	Running  State = "running"
	Retrying State = "retrying" // see Table.Reason
	Waiting  State = "waiting"  // on an unpromoted mirror, in a fenced cluster or during a recovery
	Paused   State = "paused"
	Stopped  State = "stopped"  // until an operator resumes or drops it
	Detached State = "detached" // the topic is deleted or has iceberg.mode=off
)

// Table describes a table.
type Table struct {
	Topic string
	// Namespace and Name identify the table in its catalog. Name is Topic without a tenant's prefix, or in an
	// external catalog iceberg.table.name. The exception is a tenant's table in the built-in catalog as an operator
	// sees it: it has its stored name, in the default namespace.
	Namespace, Name string
	// Exists is set once the catalog has the table.
	Exists bool
	Mode   settings.Mode
	State  State
	// Reason explains a state other than Running, or is a warning.
	Reason   string
	Location string

	// Lag counts the offsets that the table has yet to commit. Only DescribeTable sets it. Negative: unknown.
	Lag int64
	// Missed counts the offsets that were deleted from the log before the table had them.
	Rows, ErrorRows, Missed int64
	// LastError is the error of the newest error row. It may quote a record, so it is empty without Read.
	LastError    string
	Files, Bytes int64
	// CommittedMs is the time of the last commit, or 0.
	CommittedMs int64
	// Reconversion is the latest one. Its LastError is empty without Read.
	Reconversion state.Reconversion
}

// Loaded is a table as a REST catalog returns it.
type Loaded struct {
	MetadataLocation string
	Metadata         json.RawMessage
}
