// Package state is what the cluster's metadata holds about a table.
//
// The table itself says how far it is. The offsets here are a copy that is written after each commit, so they are never
// ahead of the table. Retention, compaction and the lag follow them.
package state

import (
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// TablesMax bounds the tables of a cluster, with those of deleted topics.
const TablesMax = 1000

// Kind has one object for each table, with the stored name of its topic. The cluster owns the objects, because a table
// outlasts its topic.
var Kind = catalog.Register(catalog.Kind[Table]{Name: "iceberg.table", Scope: catalog.ClusterScope,
	Since: feature.Tables, CountMax: TablesMax, BytesMax: 256 << 10})

// Table is a stored format.
type Table struct {
	// ClusterID and TopicID, in hexadecimal, say whose offsets these are. A restored cluster finds another ClusterID.
	ClusterID string `json:"cluster_id"`
	TopicID   string `json:"topic_id"`
	// Next has the next offset of each partition. A partition without an entry has committed nothing.
	Next []record.Offset `json:"next,omitempty"`

	// Pointer is the URI of the current metadata file, if the table is in the built-in catalog.
	Pointer   string `json:"pointer,omitempty"`
	TableUUID string `json:"table_uuid,omitempty"`
	Location  string `json:"location,omitempty"`

	Rows        int64  `json:"rows,omitempty"`
	ErrorRows   int64  `json:"error_rows,omitempty"`
	Missed      int64  `json:"missed,omitempty"`
	LastError   string `json:"last_error,omitempty"`
	Files       int64  `json:"files,omitempty"`
	Bytes       int64  `json:"bytes,omitempty"`
	CommittedMs int64  `json:"committed_ms,omitempty"`

	Problem string `json:"problem,omitempty"`
	Stopped string `json:"stopped,omitempty"`
	Paused  bool   `json:"paused,omitempty"`
}
