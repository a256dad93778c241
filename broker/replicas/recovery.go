package replicas

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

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
	partition.Tail
}

// Holdings lists the intact replicas on the disk, including those that the metadata here does not know. It fails if a
// replica cannot be read for another reason than corruption, since that one may be the best survivor.
func (m *Manager) Holdings() ([]Holding, error) {
	dirs, _, err := listReplicaDirs(m.fs(), m.dir)
	if err != nil {
		return nil, err
	}
	var out []Holding
	for _, d := range dirs {
		if d.damaged || d.deleted || !m.inUse(d) {
			continue
		}
		tail, err := m.tailOf(d)
		if _, corrupt := errors.AsType[*raftlog.DamageError](err); corrupt {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("reading replica %s: %w", d.name, err)
		}
		term, _ := m.cfg.Stable.Group(d.group).GetUint64(raftTermKey) // a replica without a term has term 0
		out = append(out, Holding{Group: d.group, ServerID: m.serverID(d.generation), Term: term, Tail: tail})
	}
	return out, nil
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
