package state

import (
	"encoding/hex"
	"maps"
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Holds tells a broker's replicas how far the tables of their topics are. It decodes each version of an object once.
// The zero value is ready to use, and safe for concurrent use.
type Holds struct {
	mu      sync.Mutex
	byTopic map[string]hold
}

// Log identifies the log of one partition.
type Log struct {
	ClusterID string
	Topic     string // as stored
	TopicID   [16]byte
	Partition int32
}

// hold is the part of a Table that replicas need.
type hold struct {
	version            uint64
	clusterID, topicID string
	next               []record.Offset
}

// Next returns the first offset that the table has not committed. It is 0, which holds every record, unless the catalog
// has offsets of this very log.
func (h *Holds) Next(c catalog.Catalog, log Log) record.Offset {
	t := h.find(c.Of(catalog.Cluster()), log.Topic)
	var id [2 * len(log.TopicID)]byte
	hex.Encode(id[:], log.TopicID[:])
	if t.clusterID != log.ClusterID || t.topicID != string(id[:]) || int(log.Partition) >= len(t.next) {
		return 0
	}
	return max(t.next[log.Partition], 0)
}

func (h *Holds) find(objects catalog.Objects, topic string) hold {
	version := Kind.Version(objects, topic)
	if version == 0 {
		return hold{}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	t, known := h.byTopic[topic]
	if t.version == version {
		return t
	}
	if h.byTopic == nil {
		h.byTopic = map[string]hold{}
	}
	if !known { // so the map never has more than TablesMax entries
		maps.DeleteFunc(h.byTopic, func(name string, _ hold) bool { return Kind.Version(objects, name) == 0 })
	}
	e, _ := Kind.Get(objects, topic) // an object that cannot be decoded has no offsets
	t = hold{version, e.Value.ClusterID, e.Value.TopicID, e.Value.Next}
	h.byTopic[topic] = t
	return t
}
