package replicas

import (
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/state"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
)

// feedsTable reports whether this cluster commits a topic's records to a table. The table of a mirror is written by its
// source, and that of a deleted topic, which subscriptions still drain, by nobody. Waiting for them would never end.
func feedsTable(t *metadata.Topic) bool {
	mirrored := t.Mirror != nil && t.Mirror.Mode == metadata.MirrorFollowing
	return settings.Enabled(t.Settings) && !t.Internal && !mirrored
}

// tableBacklogBytes is partition.Settings.TableBacklogBytes.
func tableBacklogBytes(t *metadata.Topic) int64 {
	if limit, skip := settings.Backlog(t.Settings); feedsTable(t) && !skip {
		return max(limit, 0)
	}
	return 0
}

// tableHold implements partition.Config.TableHold. Replicas ask when they need to know, so a commit reconfigures none.
func (h *Replica) tableHold() (partition.TableHold, bool) {
	return h.tableHoldIn(h.m.cfg.Metadata.Latest())
}

func (h *Replica) tableHoldIn(s *metadata.State) (partition.TableHold, bool) {
	t := s.Topic(h.TP.Topic)
	if t == nil || !feedsTable(t) {
		return partition.TableHold{}, false
	}
	log := state.Log{ClusterID: s.ClusterID, Topic: t.Name, TopicID: t.ID, Partition: h.TP.Partition}
	hold := partition.TableHold{Next: h.m.holds.Next(s.Catalog, log)}
	if limit, skip := settings.Backlog(t.Settings); skip {
		hold.SkipBytes = max(limit, 0)
	}
	return hold, true
}
