package records

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/record"
)

// A follower serves consumers only under a read lease. The leader offers the lease with its high watermark, and the
// follower accepts once it has applied that much. The leader redirects consumers only to a follower that accepted the
// latest offer, so the two do not keep sending a consumer to each other. An older release does not know the call, and
// therefore gets no consumers.

const (
	leaseFor      = 3 * time.Second         // how long a follower serves after it has accepted an offer
	leaseEvery    = 500 * time.Millisecond  // the pause between offers
	leaseCatchUp  = 500 * time.Millisecond  // how long a follower may take to reach the offer's high watermark
	leaseTimeout  = 1500 * time.Millisecond // of the call; with leaseEvery it stays below leaseFor
	leaseIdle     = 30 * time.Second        // offers end when no consumer has needed the lease for this long
	leasesPerPeer = 16 << 10                // the leader serves further partitions itself
)

type leaseOffer struct {
	Group         transport.GroupID
	ServerID      string
	Term          uint64
	HighWatermark record.Offset
}

type leaseReply struct {
	Accepted bool
	Used     bool // a consumer has fetched since the previous offer
}

// leaseKey names a follower of one leadership.
type leaseKey struct {
	leader   *partition.Replica
	term     uint64
	tp       api.TopicPartition
	group    transport.GroupID
	follower metadata.Replica
}

// lease is the leader's record of a read lease. lessor.mu guards it.
type lease struct {
	key      leaseKey
	needed   time.Time
	accepted bool
	pending  chan struct{} // closed and set to nil when the first offer has an outcome
}

func (l *lease) settle(accepted bool) {
	l.accepted = accepted
	if l.pending != nil {
		close(l.pending)
		l.pending = nil
	}
}

// lessee is a broker whose replicas are offered leases.
type lessee struct {
	id     api.BrokerID
	leases map[leaseKey]*lease
	added  chan struct{}
}

// lessor renews the leases of the partitions that this broker leads, with one call per lessee. Each lessee has a
// goroutine of the Router, which ends with its last lease.
type lessor struct {
	route *route.Router

	mu      sync.Mutex
	lessees map[api.BrokerID]*lessee
}

// need starts or continues offers to a follower. If pending is not nil, ask again when it is closed.
func (s *lessor) need(key leaseKey) (accepted bool, pending <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	to := s.lessees[key.follower.Broker]
	if to == nil {
		to = &lessee{id: key.follower.Broker, leases: map[leaseKey]*lease{}, added: make(chan struct{}, 1)}
		s.lessees[to.id] = to
		s.route.Go(func() { s.run(to) })
	}
	l := to.leases[key]
	if l == nil {
		if len(to.leases) >= leasesPerPeer {
			return false, nil
		}
		l = &lease{key: key, pending: make(chan struct{})}
		to.leases[key] = l
		wake.Up(to.added)
	}
	l.needed = time.Now()
	return l.accepted, l.pending
}

func (s *lessor) run(to *lessee) {
	for {
		select {
		case <-to.added:
		case <-time.After(leaseEvery):
		case <-s.route.Context.Done():
			return
		}
		leases := s.current(to)
		if len(leases) == 0 {
			return
		}
		var replies []leaseReply
		_ = s.route.Contain("read leases", func() { replies = s.offer(to.id, leases) })
		s.record(leases, replies)
	}
}

// current drops the leases that have ended and returns the rest. It forgets a lessee that has none left.
func (s *lessor) current(to *lessee) (leases []*lease) {
	state := s.route.Metadata.Latest()
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, l := range to.leases {
		term, _ := key.leader.Serving()
		p := state.Find(key.tp)
		if term == key.term && p != nil && mayServe(p, key.follower) && time.Since(l.needed) < leaseIdle {
			leases = append(leases, l)
			continue
		}
		l.settle(false)
		delete(to.leases, key)
	}
	if len(leases) == 0 {
		delete(s.lessees, to.id)
	}
	return leases
}

// mayServe reports whether a replica is an intact voter that is not being removed.
func mayServe(p *metadata.Partition, r metadata.Replica) bool {
	return slices.Contains(p.Replicas, r) && slices.Contains(p.Voters, r) && !p.IsQuarantined(r.ServerID)
}

// offer returns no replies if the call fails.
func (s *lessor) offer(to api.BrokerID, leases []*lease) []leaseReply {
	offers := make([]leaseOffer, len(leases))
	for i, l := range leases {
		k := l.key
		k.leader.ExpediteCommits(raft.ServerID(k.follower.ServerID), leaseFor)
		offers[i] = leaseOffer{k.group, k.follower.ServerID, k.term, k.leader.Offsets().HighWatermark}
	}
	ctx, cancel := context.WithTimeout(s.route.Context, leaseTimeout)
	defer cancel()
	replies, err := methodLease.Call(ctx, s.route.Peers, metadata.ServerAddress(to), offers)
	if err != nil {
		s.route.Logger.Debug("cannot renew read leases", "broker", to, "error", err)
	}
	return replies
}

func (s *lessor) record(leases []*lease, replies []leaseReply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, l := range leases {
		l.settle(i < len(replies) && replies[i].Accepted)
		if l.accepted && replies[i].Used {
			l.needed = time.Now()
		}
	}
}

// onLease is the follower's side of the offers.
func (l *Log) onLease(ctx context.Context, offers []leaseOffer) ([]leaseReply, error) {
	ctx, cancel := context.WithTimeout(ctx, leaseCatchUp)
	defer cancel()
	replies := make([]leaseReply, len(offers))
	if !l.route.Synced() || l.route.Stopping() || l.route.Replicas().SetAside(l.route.ID) {
		return replies, nil
	}
	for i, o := range offers {
		h := l.route.Replicas().ByGroup(o.Group)
		if h == nil || h.ServerID != o.ServerID {
			continue
		}
		if r := h.Open(); r != nil && awaitOffset(ctx, r, o.HighWatermark) {
			replies[i].Used, replies[i].Accepted = r.RenewReadLease(o.Term, leaseFor)
		}
	}
	return replies, nil
}

// awaitOffset reports whether a replica's high watermark reaches an offset before ctx ends or the replica fails.
func awaitOffset(ctx context.Context, r *partition.Replica, offset record.Offset) bool {
	for r.Offsets().HighWatermark < offset {
		if _, err := readableTerm(r, true); err != nil || ctx.Err() != nil {
			return false
		}
		news := make(chan struct{}, 1)
		unwatch := r.WatchLocal(offset-1, record.ReadUncommitted, news)
		select {
		case <-news:
		case <-ctx.Done():
		}
		unwatch()
	}
	return true
}
