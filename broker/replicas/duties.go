package replicas

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/service"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
)

// duties is what a leader remembers of its duties from one step to the next.
type duties struct {
	term           uint64    // in which this replica leads; 0 while it does not
	announced      time.Time // when that was last reported
	preferredSince time.Time // since when the preferred leader could take over; zero if it cannot
	turn           time.Time // when it may, after others for which this broker does the same; zero: not known yet
	progress       progress  // where the log ended lately; see caughtUp
	indexingSince  time.Time // since when the current move waits for a key index
	// current: the metadata here are not older than this leadership. Only then are voters changed: what an earlier
	// leader has reported as settled is known then, and files that were deleted because of that are not counted on.
	current bool
}

// maxLag is how many entries a replica may be behind to count as caught up: what remains passes in a moment.
const maxLag = 128

// doDuties does what is due for the leader of a partition, and says after how long to look again; 0 means when woken.
// Each part is idempotent and compares what is with what should be, so nothing is lost if a step fails or a report gets
// lost.
func (h *Replica) doDuties() time.Duration {
	r := h.Open()
	if r == nil || !r.IsLeader() {
		h.stepDown()
		return h.takeOver(r)
	}
	if _, term := r.Leader(); term != h.duties.term {
		h.stepDown()
		h.duties = duties{term: term}
	}
	h.startService()
	if h.m.cfg.Stopping() {
		return 0
	}
	again := sooner(h.announce(), h.reconcile(r))
	return sooner(again, h.preferLeader(r))
}

// sooner is the smaller of two pauses, of which 0 is the longest.
func sooner(a, b time.Duration) time.Duration {
	if a == 0 || b > 0 && b < a {
		return b
	}
	return a
}

// stepDown ends what belongs to leadership.
func (h *Replica) stepDown() {
	h.duties = duties{}
	h.mu.Lock()
	svc, serving := h.service, h.serving
	h.serving = false
	h.mu.Unlock()
	if serving {
		svc.LeaderStop()
	}
}

// startService lets the service on this partition, if there is one, begin.
func (h *Replica) startService() {
	h.mu.Lock()
	svc, serving := h.service, h.serving
	h.mu.Unlock()
	// after an error this replica leads no more, and is woken for that
	if svc == nil || serving || svc.LeaderStart() != nil {
		return
	}
	h.mu.Lock()
	h.serving = true
	h.mu.Unlock()
	h.moved()
}

// Service is the service on this partition; nil unless it serves.
func (h *Replica) Service() service.Service {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.serving {
		return nil
	}
	return h.service
}

// announce reports this leadership, at once and without voters, until the metadata knows of it: a report may get lost,
// and the move under way that would bring the next one can take as long as a broker is away.
func (h *Replica) announce() time.Duration {
	_, p := h.Assigned()
	if p.Leader == h.m.cfg.ID && p.LeaderEpoch == int32(h.duties.term) {
		return 0
	}
	// Events of the election wake this replica several times before the metadata can know.
	every, now := h.m.cfg.Timing.ReconcileEvery, time.Now()
	if wait := h.duties.announced.Add(every).Sub(now); wait > 0 {
		return wait
	}
	h.duties.announced = now
	h.m.reporter.Post(metadata.PartitionReport{
		TP: h.TP, Group: h.Group, Leader: h.m.cfg.ID, Epoch: int32(h.duties.term), Revision: p.Revision,
	})
	return every
}

// reconcile moves the Raft configuration to the replicas that the metadata wants, step by step, and reports the voters.
func (h *Replica) reconcile(r *partition.Replica) time.Duration {
	if p := h.newest(); p == nil || h.settled(p, r) {
		h.duties.indexingSince = time.Time{}
		return 0
	}
	every := h.m.cfg.Timing.ReconcileEvery
	ctx, cancel := context.WithTimeout(h.ctx, 3*h.m.cfg.Timing.CallTimeout)
	defer cancel()
	p := h.toReconcile(ctx, r)
	if p == nil {
		return every
	}
	desired := h.attainable(p, r)
	done, err := r.Reconcile(ctx, metadata.Servers(desired), func(s raft.Server) bool { return h.caughtUp(ctx, r, s) })
	h.report(r, p, done && len(desired) == len(p.Replicas))
	switch {
	case err != nil:
		h.log.Debug("moving the replicas", "error", err)
		return every
	case !done:
		return min(every, 200*time.Millisecond)
	}
	return every // until the metadata says so
}

// newest is the partition as this broker's metadata has it now; nil if there is no such partition any more.
func (h *Replica) newest() *metadata.Partition {
	if p := h.m.cfg.Metadata.Latest().Find(h.TP); p != nil && p.Group == h.Group {
		return p
	}
	return nil
}

// toReconcile is newest, from metadata that is not older than this leadership if voters have to be changed; nil if it
// cannot be told.
func (h *Replica) toReconcile(ctx context.Context, r *partition.Replica) *metadata.Partition {
	if p := h.newest(); p == nil || h.duties.current || h.arrived(p, r) {
		return p
	}
	if h.duties.current = h.m.cfg.SyncMetadata(ctx); !h.duties.current {
		return nil
	}
	return h.newest()
}

// report tells the metadata the voters: while they move, as the controller plans with them, and as settled when they
// are those of p. Only then: what is reported as settled may cost the others their files.
func (h *Replica) report(r *partition.Replica, p *metadata.Partition, done bool) {
	voters := p.Replicas
	if !done {
		voters = committedVoters(r)
		if len(voters) == 0 || metadata.SameReplicas(voters, p.Voters) {
			return
		}
	}
	h.m.reporter.Post(metadata.PartitionReport{
		TP: h.TP, Group: h.Group, Leader: h.m.cfg.ID, Epoch: int32(h.duties.term), Voters: voters, Revision: p.Revision,
		Moving: !done,
	})
}

// committedVoters are those of the latest configuration; nil while that is not committed.
func committedVoters(r *partition.Replica) []metadata.Replica {
	st := r.Status()
	if !st.ConfigurationCommitted {
		return nil
	}
	var out []metadata.Replica
	for _, s := range st.Servers {
		if id, ok := metadata.ParseServerAddress(s.Address); ok && s.Suffrage == raft.Voter {
			out = append(out, metadata.Replica{Broker: id, ServerID: string(s.ID)})
		}
	}
	return out
}

// settled says that the metadata and the Raft configuration agree on the voters. Who leads is announce's.
func (h *Replica) settled(p *metadata.Partition, r *partition.Replica) bool {
	return p.Settled == p.Revision && !p.Moving() && h.arrived(p, r)
}

// arrived says that the Raft configuration is the desired one.
func (h *Replica) arrived(p *metadata.Partition, r *partition.Replica) bool {
	servers := r.Status().Servers
	return len(servers) == len(p.Replicas) &&
		!slices.ContainsFunc(p.Replicas, func(want metadata.Replica) bool { return !slices.Contains(servers, want.Server()) })
}

// caughtUp asks the replica's broker how far it is. It may vote when it lacks few entries, or, where many come all the
// time, only those of the last moment. On a full disk only the latter counts: the few may never come. Nor
// does the former count before the replica has once had all that was committed, because few entries can be large.
func (h *Replica) caughtUp(ctx context.Context, r *partition.Replica, s raft.Server) bool {
	now, last := time.Now(), r.Status().LastIndex
	h.duties.progress.note(now, last)
	st := h.statusOf(ctx, s)
	arrived := func(f partition.Follower) bool { return f.Server.ID == s.ID && !f.CaughtUp.IsZero() }
	lacksFew := !st.Full && st.LastIndex+maxLag >= last && slices.ContainsFunc(r.Status().Followers, arrived)
	return st.Open && (lacksFew || h.duties.progress.within(now, st.LastIndex)) && !h.moveAwaitsKeyIndex(r, st, now)
}

// follows says that a replica is caught up as far as its leader, this one, has heard.
func follows(r *partition.Replica, s raft.Server) bool {
	st := r.Status()
	i := slices.IndexFunc(st.Followers, func(f partition.Follower) bool { return f.Server.ID == s.ID })
	return i >= 0 && !st.Followers[i].Gone && st.Followers[i].Match+maxLag >= st.LastIndex
}

// MayLead says that the replica and its key index are caught up on a broker that does not stop and has space.
func (h *Replica) MayLead(r *partition.Replica, s raft.Server) bool {
	target := r.Status().LastIndex
	st := h.statusOf(h.ctx, s)
	return st.Open && !st.Stopping && !st.Full && st.LastIndex+maxLag >= target && !lacksKeyIndex(r, st)
}

// statusOf asks for a replica's status; it is not Open if it cannot be learnt.
func (h *Replica) statusOf(ctx context.Context, s raft.Server) Status {
	if h.m.cfg.Transport.Standing(s.Address) == transport.Hung {
		return Status{}
	}
	ctx, cancel := context.WithTimeout(ctx, h.m.cfg.Timing.CallTimeout)
	defer cancel()
	list, err := StatusMethod.Call(ctx, h.m.cfg.Transport, s.Address, []Name{{Group: h.Group, ServerID: string(s.ID)}})
	if err != nil || len(list) != 1 {
		return Status{}
	}
	return list[0]
}

// preferLeader gives leadership to the partition's preferred leader (the first of its replicas) when that broker has
// been there and caught up for a while. Throttled over the whole broker, and spread by a share of the pause that
// depends on the group.
func (h *Replica) preferLeader(r *partition.Replica) time.Duration {
	m := h.m
	_, p := h.Assigned()
	if !m.cfg.BalancesLeaders() || len(p.Replicas) == 0 || p.Replicas[0].Broker == m.cfg.ID {
		return 0
	}
	every := m.cfg.Timing.ReconcileEvery
	preferred := p.Replicas[0]
	inService := m.cfg.Alive(preferred.Broker) && !m.SetAside(preferred.Broker)
	if p.Moving() || !inService || !follows(r, preferred.Server()) {
		h.duties.preferredSince = time.Time{}
		return every
	}
	if gate := h.moveGate(); gate != nil && gate.Stuck() {
		return every
	}
	now := time.Now()
	if h.duties.preferredSince.IsZero() {
		h.duties.preferredSince, h.duties.turn = now, time.Time{}
	}
	after := m.cfg.Timing.PreferredAfter
	jitter := time.Duration(uint64(after) / 2 * (uint64(h.Group) % 16) / 16)
	if now.Sub(h.duties.preferredSince) < after+jitter {
		return every
	}
	if h.duties.turn.IsZero() {
		h.duties.turn = now.Add(m.transfers.ReserveN(now, 1).DelayFrom(now))
	}
	if wait := h.duties.turn.Sub(now); wait > 0 {
		return wait
	}
	h.duties.turn = time.Time{}
	server := preferred.Server()
	if !h.MayLead(r, server) { // asked last: it is a call, and hundreds of partitions may wait for their turn
		h.duties.preferredSince = time.Time{}
		return every
	}
	resume, drained := h.pauseMoves(h.ctx)
	defer resume()
	if !drained { // this transfer can wait until it repeats no message
		h.duties.preferredSince = time.Time{}
		return every
	}
	ctx, cancel := context.WithTimeout(h.ctx, m.cfg.Timing.CallTimeout)
	defer cancel()
	if err := r.TransferFor(ctx, &server, partition.ReasonPreferred); err != nil {
		h.log.Debug("transferring leadership to the preferred leader", "broker", preferred.Broker, "error", err)
		h.duties.preferredSince = time.Time{}
	}
	return every
}

// Successor is the voter to hand leadership to: the furthest one on a broker that is heard and not itself about to
// stop; false if there is none.
func (h *Replica) Successor(stopping map[raft.ServerAddress]bool) (to raft.Server, ok bool) {
	r := h.Open()
	if r == nil {
		return to, false
	}
	match := uint64(0)
	for _, f := range r.Status().Followers {
		if f.Server.Suffrage == raft.Voter && !f.Gone && !stopping[f.Server.Address] && (!ok || f.Match > match) {
			to, match, ok = f.Server, f.Match, true
		}
	}
	return to, ok
}

// alone says that there is nobody to hand leadership to.
func (h *Replica) alone() bool {
	r := h.Open()
	return r == nil || len(r.Status().Servers) <= 1
}
