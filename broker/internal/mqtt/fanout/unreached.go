package fanout

import (
	"maps"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A session's stored position can lie before messages with QoS 0 that it has delivered. So a new connection skips all
// such messages that the log already has. If a partition has no leader at that time, its end is unknown. The subscriber
// then skips the partition's messages with QoS 0 until the hub has found the end.

const unknownEnd record.Offset = math.MaxInt64

// awaitEnds has the hub look for the ends of Start.Unreached. The caller holds the hub's lock.
func (s *Subscriber) awaitEnds() {
	if len(s.start.Unreached) == 0 {
		return
	}
	h, connected := s.hub, state.Positions{}
	maps.Copy(connected, s.start.Connected) // other subscribers share that map
	s.start.Connected = connected
	for _, id := range s.start.Unreached {
		connected[id] = unknownEnd
		if h.unreached[id] == nil {
			h.unreached[id] = map[*Subscriber]struct{}{}
			h.cfg.Go(func() { h.findEnd(id) })
		}
		h.unreached[id][s] = struct{}{}
	}
}

// reach sets the end of a partition, unless the subscriber knows it. The caller holds the hub's lock.
func (s *Subscriber) reach(id api.PartitionID, end record.Offset) {
	if s.start.Connected[id] == unknownEnd {
		s.start.Connected[id] = end
		delete(s.hub.unreached[id], s)
	}
}

// findEnd runs while subscribers wait for the end of a partition. An answer counts only for those that waited before
// the question, because the others may have delivered later messages.
func (h *Hub) findEnd(id api.PartitionID) {
	for {
		source, waiting := h.waitingFor(id)
		if len(waiting) == 0 {
			return
		}
		var end record.Offset // 0 for a partition that no longer serves MQTT
		var err error
		if source != nil {
			_, end, err = h.cfg.Log.Bounds(h.cfg.Context, source)
		}
		if err == nil {
			h.foundEnd(id, end, waiting)
		} else if !wake.Pause(h.cfg.Context, retryPause) {
			return
		}
	}
}

// waitingFor returns the subscribers that wait for the end of a partition. If there are none, the search has ended.
func (h *Hub) waitingFor(id api.PartitionID) (*rules.Source, []*Subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.unreached[id]) == 0 {
		delete(h.unreached, id)
	}
	return h.source(id), slices.Collect(maps.Keys(h.unreached[id]))
}

func (h *Hub) foundEnd(id api.PartitionID, end record.Offset, waiting []*Subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range waiting {
		s.reach(id, end)
	}
}
