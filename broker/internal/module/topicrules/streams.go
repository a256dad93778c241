package topicrules

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// ShardTable is the table of a stream, which the metadata stores with the stream's topic.
type ShardTable = shard.Table

// NewShardTable returns the first table of a stream that has one partition for each shard.
//
// Sequence numbers contain the table's creation time. A mirror without the table is a plain topic, whose sequence
// numbers contain its incarnation, which is at least now. The two must differ, because a shard of the stream need not
// be the same partition as the copy's shard of that name.
func NewShardTable(req api.CreateTopicRequest, partitions int, now time.Time) *ShardTable {
	return shard.New(partitions, req.Stream == api.StreamOnDemand, now.UnixMilli()-1)
}

// CheckShards refuses a table that a cluster cannot store. It accepts nil, which is a plain topic.
func CheckShards(level feature.Level, t *ShardTable) error {
	if t == nil {
		return nil
	}
	if level < feature.Streams {
		return api.Errorf(api.CodePolicyViolation, "streams are available once all brokers are upgraded")
	}
	return shard.CheckCount(len(t.Open()))
}
