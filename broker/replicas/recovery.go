package replicas

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/raftlog"
)

// This file has the replicas' part in a recovery from a lost quorum.

// Holding is a replica on this broker's disk.
type Holding struct {
	Group    transport.GroupID
	ServerID string
	// Term is the replica's current Raft term.
	Term uint64
	// Corrupt is set for a replica that cannot be opened. Its Tail means nothing.
	Corrupt bool
	partition.Tail
}

// tailsAtOnce is how many replicas Holdings reads at a time.
const tailsAtOnce = 16

// tailCache has the tails of replicas that this process has never opened. After a restart without a quorum there can be
// more of them than one call of Holdings has time for, so the next call continues.
type tailCache struct {
	turn  chan struct{} // is full during a call of Holdings
	byDir sync.Map      // of partition.Tail
}

// Holdings lists the replicas on the disk, including those that the metadata here does not know. It fails if a replica
// cannot be read for another reason than corruption, since that one may be the best survivor.
func (m *Manager) Holdings(ctx context.Context) ([]Holding, error) {
	select {
	case m.tails.turn <- struct{}{}:
		defer func() { <-m.tails.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	dirs, _, err := listReplicaDirs(m.fs(), m.dir)
	if err != nil {
		return nil, err
	}
	if m.hasSeen(1) {
		m.tails.byDir.Clear()
	}
	dirs = slices.DeleteFunc(dirs, func(d replicaDir) bool { return d.deleted || !d.damaged && !m.inUse(d) })
	out := make([]Holding, len(dirs))
	var g panics.Group
	g.SetLimit(tailsAtOnce)
	for i, d := range dirs {
		g.Go(func() (err error) {
			if err = ctx.Err(); err == nil {
				out[i], err = m.holding(d)
			}
			return err
		})
	}
	return out, g.Wait()
}

func (m *Manager) holding(d replicaDir) (h Holding, err error) {
	h = Holding{Group: d.group, ServerID: m.serverID(d.generation), Corrupt: d.damaged}
	if d.damaged {
		return h, nil
	}
	h.Tail, err = m.cachedTailOf(d)
	if _, corrupt := errors.AsType[*raftlog.DamageError](err); corrupt {
		h.Corrupt = true
	} else if err != nil {
		return h, fmt.Errorf("reading replica %s: %w", d.name, err)
	}
	h.Term, _ = m.cfg.Stable.Group(d.group).GetUint64(raftTermKey) // a replica without a term has term 0
	return h, nil
}

// cachedTailOf relies on pass, which closes no replica before the metadata has been current once.
func (m *Manager) cachedTailOf(d replicaDir) (partition.Tail, error) {
	if m.ByGroup(d.group) != nil || m.hasSeen(1) {
		return m.tailOf(d)
	}
	if tail, ok := m.tails.byDir.Load(d.name); ok {
		return tail.(partition.Tail), nil
	}
	tail, err := m.tailOf(d)
	if err == nil {
		m.tails.byDir.Store(d.name, tail)
	}
	return tail, err
}

var errOpening = errors.New("the replica is being opened")

func (m *Manager) tailOf(d replicaDir) (partition.Tail, error) {
	if h := m.ByGroup(d.group); h != nil && h.ServerID == m.serverID(d.generation) {
		if r := h.Open(); r != nil {
			return r.Tail(), nil
		}
		if h.opening() {
			return partition.Tail{}, errOpening
		}
	}
	path := filepath.Join(m.dir, d.name)
	if copying, _ := m.cfg.Stable.Group(d.group).GetUint64(copyingKey); copying == 1 || !raftlog.Exists(m.fs(), path) {
		return partition.Tail{}, nil
	}
	return partition.ReadTail(m.fs(), path)
}

// mayBeLastCopy reports whether a surplus directory may have records that exist nowhere else. A recovery can choose it
// if the voters are lost. A copy that a recovery could not use stays until its topic is deleted.
func (m *Manager) mayBeLastCopy(s *metadata.State, p *metadata.Partition, d replicaDir) bool {
	if p.Forced != nil && d.generation <= p.Forced.Generation && (d.damaged || p.RecreatedTerm != 0 && !m.inUse(d)) {
		return true
	}
	return s.Recovery.Unfinished() || !slices.ContainsFunc(p.Voters, func(r metadata.Replica) bool {
		b := s.Brokers[r.Broker]
		replaced := b != nil && b.Member() != r.Member()
		return m.cfg.Alive(r.Broker) && !replaced && !s.IsLost(r.Member()) && !p.IsQuarantined(r.ServerID)
	})
}

// chosen reports whether a recovery has chosen this replica to continue the partition.
func (h *Replica) chosen(p *metadata.Partition) bool {
	return p != nil && p.Forced != nil && p.Forced.ServerID == h.ServerID
}

// takeOver makes a chosen replica the only voter. It returns when to try again, or 0.
func (h *Replica) takeOver(r *partition.Replica) time.Duration {
	p := h.newest()
	if r == nil || !h.chosen(p) {
		return 0
	}
	ctx, cancel := context.WithTimeout(h.ctx, h.m.cfg.Timing.CallTimeout)
	defer cancel()
	forced, err := r.Force(ctx, p.Forced.Term)
	if err != nil {
		h.log.Warn("recovery: could not make this replica the only voter; will retry", "error", err)
		return time.Second
	}
	if forced {
		h.log.Warn("recovery: this replica is the only voter now", "next-offset", r.Tail().NextOffset)
	}
	return 0
}

// attainable returns the desired replicas without those that a recovery has banned and that have no vote. Those only
// hold a place for their replacements. While an intact replica is to be removed, it returns all: the leader then waits
// for the replacements, and keeps that replica.
func (h *Replica) attainable(p *metadata.Partition, r *partition.Replica) []metadata.Replica {
	s := h.m.cfg.Metadata.Latest()
	if len(s.Lost) == 0 {
		return p.Replicas
	}
	servers := r.Status().Servers
	for _, server := range servers {
		id, _ := metadata.ParseServerAddress(server.Address)
		present := metadata.Replica{Broker: id, ServerID: string(server.ID)}
		if !slices.Contains(p.Replicas, present) && !s.IsLost(present.Member()) {
			return p.Replicas
		}
	}
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(desired metadata.Replica) bool {
		return s.IsLost(desired.Member()) && !slices.Contains(servers, desired.Server())
	})
}
