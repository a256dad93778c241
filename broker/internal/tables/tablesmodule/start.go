package tablesmodule

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/tables/commit"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A built-in table that replaces another cluster's begins where that one began. The offsets go from the table's
// property to its object, with a backup to the restored cluster, and from there to the new table. A mirror lacks them.

// noteStart copies the start of the built-in table that the object describes.
func (v *view) noteStart(p commit.Progress) {
	if t := v.table; !t.External && p.Start != nil && p.TableUUID == t.TableUUID {
		t.Start = slices.Clone(p.Start)
	}
}

// settleFromStart is settle, and passes the start of the topic's table on to its replacement. hasRecords reports
// whether a topic still has every record from these offsets on.
func (v *view) settleFromStart(hasRecords func(*metadata.Topic, []record.Offset) (bool, error)) error {
	var start []record.Offset
	if v.isOfTopic() {
		start = v.table.Start
	}
	if err := v.settle(func(t *metadata.Topic) (bool, error) { return hasRecords(t, start) }); err != nil {
		return err
	}
	if t := v.table; v.isOfTopic() && (t.Replaces != "" || t.FromStart) {
		t.Start = start
	}
	return nil
}

// reachBack reports whether the logs of all partitions have every record from start on. It goes by the cleanup policy
// too, because a mirror does not know what its source has compacted.
func reachBack(logs []replicas.Status, start []record.Offset, compacts bool) bool {
	for i, log := range logs {
		first := offsetAt(start, i)
		if max(log.LogStart, log.CondensedEnd) > first || compacts && log.HighWatermark > first {
			return false
		}
	}
	return true
}
