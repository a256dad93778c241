package replicas

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
)

const (
	// targetLifetime is how long a follower has to reach the end of its leader's log before the leader is asked again.
	// A busy follower never reaches the present end, and an old end says nothing about the present lag.
	targetLifetime = 2 * time.Second
	// targetsPerCall bounds the partitions in one request to a leader.
	targetsPerCall = 1000
)

// delay is why a replica has not caught up.
type delay string

const (
	noDelay    delay = ""
	notOpen    delay = "not open"
	rebuilding delay = "being rebuilt or moved"
	leaderless delay = "without a leader"
	behind     delay = "behind the leader"
)

// CatchUp tracks a fixed set of partitions until this broker's replica of each has caught up once. Partitions that are
// assigned later do not count, so a stream of new topics or moves cannot prolong it. It is for one goroutine.
type CatchUp struct {
	m       *Manager
	total   int
	pending []*catchingUp
}

type catchingUp struct {
	group  transport.GroupID
	target Status // of the leader; valid if target.Leads
	asked  time.Time
}

// TrackCatchUp starts with the partitions that are assigned to this broker now. The metadata must be current.
func (m *Manager) TrackCatchUp() *CatchUp {
	c := &CatchUp{m: m}
	// Any incarnation counts: a replica that was lost with the disk is pending until it is replaced.
	for p := range m.cfg.Metadata.Latest().PartitionsOn(m.cfg.ID) {
		c.pending = append(c.pending, &catchingUp{group: p.Group})
	}
	c.total = len(c.pending)
	return c
}

// Check looks at the remaining replicas once. It returns "" if all have caught up, and otherwise a summary without
// topic names.
func (c *CatchUp) Check(ctx context.Context) string {
	s, counts := c.m.cfg.Metadata.Latest(), map[delay]int{}
	ask := map[raft.ServerAddress][]*catchingUp{}
	c.pending = slices.DeleteFunc(c.pending, func(r *catchingUp) bool {
		why, leader := c.look(s.PartitionOf(r.group), r.target)
		counts[why]++
		if why != behind || time.Since(r.asked) > targetLifetime {
			r.target = Status{}
		}
		if why == behind && !r.target.Leads {
			ask[leader] = append(ask[leader], r)
		}
		return why == noDelay
	})
	if len(c.pending) == 0 {
		return ""
	}
	var wg sync.WaitGroup
	for leader, list := range ask {
		wg.Go(func() { c.askTargets(ctx, leader, list) })
	}
	wg.Wait()
	var parts []string
	for _, why := range []delay{behind, rebuilding, leaderless, notOpen} {
		if n := counts[why]; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, why))
		}
	}
	return fmt.Sprintf("%d of %d replicas have not caught up: %s", len(c.pending), c.total, strings.Join(parts, ", "))
}

func (c *CatchUp) look(p *metadata.Partition, target Status) (why delay, leader raft.ServerAddress) {
	if p == nil || !p.On(c.m.cfg.ID) {
		return noDelay, "" // deleted or moved away
	}
	local, ok := p.Local(c.m.cfg.ID, c.m.cfg.Incarnation)
	// A replica that was lost stays a voter for a moment after its replacement became one, and raises the quorum.
	lost := func(v metadata.Replica) bool { return v.Broker == local.Broker && v != local }
	if !ok || !slices.Contains(p.Voters, local) || slices.ContainsFunc(p.Voters, lost) {
		return rebuilding, ""
	}
	h := c.m.ByGroup(p.Group)
	if h == nil || h.ServerID != local.ServerID {
		return notOpen, ""
	}
	open := h.Open()
	if open == nil {
		return notOpen, ""
	}
	s := open.Status()
	return delayOf(s, target), s.Leader
}

// delayOf compares a voter with what its leader had recently. It goes by the commit index, because the end of a
// restarted replica's log may hold entries that the leader will overwrite.
//
// A candidate that knows a leader has lost the election and follows the winner. hashicorp/raft changes its state only
// after the election timeout, which takes minutes.
func delayOf(s partition.Status, target Status) delay {
	switch {
	case s.Err != nil:
		return notOpen
	case s.Ready:
		return noDelay
	case s.Leader == "" || s.State != raft.Follower && s.State != raft.Candidate:
		return leaderless
	case !target.Leads || s.CommitIndex < target.LastIndex || s.HighWatermark < target.HighWatermark:
		return behind
	}
	return noDelay
}

// askTargets asks a leader where its logs end. Every release that can share a cluster answers StatusMethod.
func (c *CatchUp) askTargets(ctx context.Context, leader raft.ServerAddress, all []*catchingUp) {
	ctx, cancel := context.WithTimeout(ctx, c.m.cfg.Timing.CallTimeout)
	defer cancel()
	for list := range slices.Chunk(all, targetsPerCall) {
		names := make([]Name, len(list))
		for i, r := range list {
			names[i].Group = r.group
		}
		targets, err := StatusMethod.Call(ctx, c.m.cfg.Transport, leader, names)
		if err != nil || len(targets) != len(list) {
			return // the next Check asks again
		}
		for i, r := range list {
			r.target, r.asked = targets[i], time.Now()
		}
	}
}
