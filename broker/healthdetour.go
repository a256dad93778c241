package broker

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/health"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
)

// handOverByDetour moves the leaderships whose voters in service all lie behind failed links. Such a voter lacks
// entries, so it cannot win an election. Another broker that is set aside, and reaches it, takes the leadership and
// passes it on. That broker has a successor, so it never hands the leadership back.
func (b *Broker) handOverByDetour() {
	ctx, cancel := context.WithTimeout(b.ctx, b.cfg.Timing.HandOver)
	defer cancel()
	for _, h := range b.replicas.All() {
		r := h.Open()
		if r == nil || !h.Leads() || ctx.Err() != nil {
			continue
		}
		voters := map[api.BrokerID]raft.Server{}
		for _, s := range r.Status().Servers {
			if id, ok := metadata.ParseServerAddress(s.Address); ok && s.Suffrage == raft.Voter {
				voters[id] = s
			}
		}
		via := detour(b.healthView(), b.cfg.ID, voters)
		if via == nil {
			continue
		}
		if err := r.TransferFor(ctx, via, partition.ReasonBrokerAside); err != nil {
			b.log.Debug("transferring leadership around a failed link", "partition", h.Name(), "error", err)
		}
	}
}

// detour returns the voter through which a leadership can reach a broker in service. It is nil if there is none, or if
// none is needed.
func detour(v health.View, self api.BrokerID, voters map[api.BrokerID]raft.Server) *raft.Server {
	reaches := func(from, to api.BrokerID) bool {
		return !v.LinkFailed(from, to) && !slices.Contains(v.Of(from).Unreachable, to)
	}
	hasSuccessor := func(from api.BrokerID) bool {
		for to := range voters {
			if !v.Of(to).Aside && reaches(from, to) {
				return true
			}
		}
		return false
	}
	if len(v.Of(self).FailedLinks) == 0 || hasSuccessor(self) {
		return nil
	}
	for id, server := range voters {
		if reaches(self, id) && !v.Of(id).DiskHangs() && hasSuccessor(id) {
			return &server
		}
	}
	return nil
}
