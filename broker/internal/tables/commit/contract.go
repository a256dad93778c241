package commit

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Config has what the committer of one table needs.
type Config struct {
	Cluster Cluster
	Catalog format.Catalog
	Open    func(location string) (format.Files, error)
	Budget  *convert.Budget
	Now     func() time.Time
	Logger  hclog.Logger
	// Schemas finds the schemas of error rows that are converted again, and of the keys in an audit.
	Schemas func(*convert.Request) convert.Schemas
	// OrphanAge is the age at which a file that no snapshot has is deleted. 0: one day.
	OrphanAge time.Duration
	// MaintainEvery is the least time between two attempts to merge files. 0: ten minutes.
	MaintainEvery time.Duration
	// Panics turns a panic into a failure that is retried.
	Panics *panics.Reporter
	// External says that Catalog is another program, which may change the case of names.
	External bool
}

// Cluster is the cluster, as the committer of one table sees it. Its errors are temporary.
type Cluster interface {
	// Source describes the topic. It fails while nothing may be committed: in a fenced cluster, on an unpromoted
	// mirror, during a recovery, and while the table is stopped or paused. The result is current, not cached.
	Source(context.Context) (Source, error)
	// LocalSource is Source by what this broker knows. It sends no request, and is never older than an earlier result.
	LocalSource() (Source, error)
	// Idle reports whether the partitions have no stable record at or after these offsets. It reaches neither the
	// catalog nor the store.
	Idle(ctx context.Context, next []record.Offset) bool
	// Convert sends a request to a broker, which may be this one.
	Convert(ctx context.Context, broker int32, req *convert.Request) (*convert.Result, error)
	// Publish stores the progress in the cluster's metadata, unless it is already there. Retention follows it.
	Publish(context.Context, Progress) error
}

// Source is the topic of a table.
type Source struct {
	ClusterID string
	// Topic is the stored name.
	Topic    string
	TopicID  [16]byte
	Settings settings.Table
	// Columns is set from feature.TableColumns on.
	Columns bool
	// KeyIDs is set from feature.TableKeyIDs on. It allows flotilla.key_id, and the member keys of the progress.
	KeyIDs bool
	// Reconversion is the ID of an unfinished request to convert the error rows again, or empty.
	Reconversion string
	// Leaders has a broker ID for each partition. It is negative if the partition has no leader.
	Leaders []int32
	// TableUUID is that of the table whose progress was last published for this topic, or empty. If that table has been
	// dropped or replaced by another program, the committer stops.
	TableUUID string
	// Replaces is set if a new table takes the place of another cluster's. It then begins at Start, which is that
	// table's Progress.Start, or nil if that is unknown.
	Replaces bool
	Start    []record.Offset
	// Inherits reports whether this cluster may continue a table that another cluster has written from a topic with
	// that ID and name. The committer still compares the positions with the logs.
	Inherits func(clusterID string, topicID [16]byte, topic string) bool
}

// Progress is what a table says about itself, and how its committer fares.
type Progress struct {
	// TableUUID is empty if the committer has not seen the table. Only Problem and Stopped are then set.
	TableUUID, Location string
	// Next has the next offset of each partition.
	Next []record.Offset
	// Start has the offsets of StartProperty. It is nil if the table lacks them.
	Start []record.Offset
	// Rows, ErrorRows and Missed are totals since the table was created. See convert.Range. Rows leaves out
	// Upserts.Deleted.
	Rows, ErrorRows, Missed int64
	LastError               string
	// Reconverted is what reconversions have subtracted from ErrorRows.
	Reconverted  int64
	Reconversion Reconversion
	// Files and Bytes are those of the current snapshot.
	Files, Bytes int64
	CommittedMs  int64
	// Problem is a failure that will be retried.
	Problem string
	// Warning is something that keeps no row from the table.
	Warning string
	// Stopped is the reason for which the table must not continue until an operator acts.
	Stopped string
	// Upserts is nil unless the table holds one row per key.
	Upserts *Upserts
}

// Upserts is what only an upsert table says about itself.
type Upserts struct {
	// Deleted counts the rows that records have replaced or removed.
	Deleted int64
	// Uncertain is set if some rows may not be the latest of their keys. Progress.Warning says why.
	Uncertain bool
}
