package replicas

import (
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/partition"
)

// behindAfter is how long a replica may not have been caught up before its partition counts as under-replicated.
const behindAfter = 10 * time.Second

// Observe adds what the metrics tell of the replicas and of their disk.
func (m *Manager) Observe(s *metrics.State) {
	if free, err := m.fs().FreeBytes(m.dir); err == nil {
		s.DiskFree = free
	}
	s.InflightBytes, s.InflightLimit = m.budget.Used()
	s.LogCacheBytes, s.LogCacheLimit = m.tail.Used()
	m.scrubbing.observe(s, m.cfg.ScrubRate != nil && m.cfg.ScrubRate() >= 0)
	now, short := time.Now(), m.diskShort()
	for _, h := range m.All() {
		s.Suspended += len(h.suspensions())
		if h.damaged.Load() {
			s.Damaged++
		}
		r := h.Open()
		if r == nil {
			if !h.opening() {
				s.Failed++
			}
			continue
		}
		if h.divergence.text.Load() != nil {
			s.Diverged++
		}
		if !s.DiskFull && (short || r.ShortOfSpace()) && r.StorageFull() != nil {
			s.DiskFull = true
		}
		s.RecoveryBytes += r.RecoveryBytes()
		p := h.observe(r.Status(), now)
		backlog := h.backlog(r)
		p.Compacted, p.Dirty, p.DirtyPart = backlog.Compacts, backlog.DirtyBytes, backlog.Ratio()
		keys := r.KeyIndexStatus()
		p.KeyIndexBytes, p.KeyIndexBuilding = keys.DiskBytes, keys.Enabled && (!keys.Ready || keys.Err != nil)
		terms := r.TermIndexStatus()
		p.MQTTIndexBytes, p.MQTTIndexBuilding = terms.DiskBytes, terms.Enabled && (!terms.Ready || terms.Err != nil)
		s.Partitions = append(s.Partitions, p)
	}
}

// observe is a replica as the metrics have it.
func (h *Replica) observe(st partition.Status, now time.Time) metrics.Partition {
	p := metrics.Partition{Topic: h.TP.Topic, Bytes: st.Bytes, Leads: st.Ready, HasLeader: st.Leader != ""}
	if !p.Leads {
		return p
	}
	_, assigned := h.Assigned()
	p.Followers = make(map[string]int64, len(st.Followers))
	caught := map[raft.ServerID]bool{st.LocalID: true}
	for _, f := range st.Followers {
		if id, ok := metadata.ParseServerAddress(f.Server.Address); ok {
			p.Followers[strconv.Itoa(int(id))] = max(int64(st.LastIndex)-int64(f.Match), 0)
		}
		caught[f.Server.ID] = f.Server.Suffrage == raft.Voter && keepsUp(f, st.LastIndex, now)
	}
	for _, want := range assigned.Replicas {
		p.Under = p.Under || !caught[raft.ServerID(want.ServerID)]
	}
	return p
}

// keepsUp says whether a follower has all entries, or had all that were committed a moment ago. An idle partition asks
// nobody, so there the time alone says nothing.
func keepsUp(f partition.Follower, last uint64, now time.Time) bool {
	return !f.Gone && (f.Match >= last || now.Sub(f.CaughtUp) < behindAfter)
}
