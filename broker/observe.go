package broker

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// countFetched counts what a consumer gets.
func (b *Broker) countFetched(results []api.FetchResult) {
	for _, r := range results {
		if len(r.Batches) == 0 {
			continue
		}
		records, bytes := 0, 0
		for _, batch := range r.Batches {
			records += record.CountOf(batch)
			bytes += len(batch)
		}
		b.metrics.Topic(r.Topic).Fetched(records, bytes)
	}
}

// Observe implements metrics.Source. It asks nobody outside of this process.
func (b *Broker) Observe() metrics.State {
	s := metrics.State{DiskFree: -1}
	_ = b.panics.Run(panics.Metrics, "state", func() { s = b.observe() })
	return s
}

func (b *Broker) observe() metrics.State {
	s := metrics.State{DiskFree: -1, DiskReserve: max(b.cfg.DiskReserve, 0), Groups: map[string]int{},
		Connections: map[string]int{}, RefusedConnections: map[string]int64{}}
	s.Ready = isClosed(b.ready)
	s.JournalBytes = b.files.Bytes()
	s.SegmentBuffers = b.files.BufferedBytes()
	s.FollowerCommits = b.transport.FollowerCommits()
	s.SpareBuffers = b.buffers.Bytes()
	b.observeHealth(&s)
	if !b.healthView().Of(b.cfg.ID).MayBlock() {
		b.replicas.Observe(&s)
		b.observeGroups(&s)
	}
	b.observeCluster(&s)
	s.Connections[metrics.ListenerPeer] = b.transport.Connections()
	for p, server := range b.fronts {
		s.Connections[p.Name] = server.Conns.Len()
		s.RefusedConnections[p.Name] = server.Conns.Refused()
	}
	return s
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

func (b *Broker) observeGroups(s *metrics.State) {
	for _, c := range b.coordinators.All() {
		s.GroupPartitions++
		states, members := c.Groups.Count()
		for state, n := range states {
			s.Groups[state] += n
		}
		s.GroupMembers += members
	}
	if lags := b.lags.Load(); lags != nil {
		s.Lags = *lags
	}
}

func (b *Broker) observeCluster(s *metrics.State) {
	v := b.view()
	s.Topics = v.State.TopicCount()
	s.ClusterPartitions = v.State.PartitionCount()
	s.ClusterOffline = s.ClusterPartitions
	for p := range v.State.Unsettled() {
		if p.Moving() {
			s.ClusterMoving++
		}
	}
	for id := range v.State.Brokers {
		if v.Alive[id] {
			s.ClusterOffline -= v.State.CountsOf(id).Leaders
			s.BrokersAlive++
		} else {
			s.BrokersAway++
		}
	}
	controller := b.node.Leader()
	s.Controller, s.MetadataLeader = controller == b.cfg.ID, controller != api.NoBroker
	if s.Controller { // one broker is enough to visit all partitions
		s.ClusterWithoutQuorum = v.WithoutQuorum()
	}
	s.MetadataWithoutQuorum = b.lacksMetadataQuorum()
}

// lagPauseMax bounds how long the metrics and the history repeat a sample of the lag. A sample also takes long when it
// only waits for a frozen leader or for the CPU, and that is when groups fall behind.
const lagPauseMax = 30 * time.Second

// lagPause returns the pause after a sample of the lag. Up to lagPauseMax, sampling takes a hundredth of the time.
func lagPause(took time.Duration) time.Duration { return min(99*took, lagPauseMax) }

// remember keeps the history of this broker, and looks after the lag of the groups that it coordinates.
func (b *Broker) remember() {
	tick := time.NewTicker(api.HistoryStep)
	defer tick.Stop()
	stopWatching := b.watchProcess()
	defer stopWatching()
	var nextLags time.Time
	for {
		began := time.Now()
		if !began.Before(nextLags) {
			var lags []metrics.Lag
			_ = b.panics.Run(panics.Metrics, "lag", func() { lags = b.groups.Lags(b.ctx) })
			for i := range lags {
				lags[i].Measured = began
			}
			b.lags.Store(&lags)
			nextLags = time.Now().Add(lagPause(time.Since(began)))
		}
		disk := metrics.Disk{Free: -1, Total: -1}
		if n, err := b.cfg.Seams.PartitionFS.FreeBytes(b.cfg.DataDir); err == nil {
			disk.Free = n
		}
		if n, err := vfs.TotalBytes(b.cfg.DataDir); err == nil {
			disk.Total = n
		}
		_ = b.panics.Run(panics.Metrics, "history", func() { b.metrics.Remember(began, disk, *b.lags.Load()) })
		select {
		case <-tick.C:
		case <-b.ctx.Done():
			return
		}
	}
}
