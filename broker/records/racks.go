package records

import (
	"context"
	"errors"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition"
)

// rackWait bounds how long a fetch waits for a follower to accept its first lease, or to reach the fetch offset.
const rackWait = 250 * time.Millisecond

// prepareRack waits for what would otherwise send a consumer's bytes across racks: on a leader for new leases, and on a
// follower for commits that the consumer has already seen elsewhere.
func (l *Log) prepareRack(ctx context.Context, req api.FetchRequest) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, rackWait)
	defer cancel()
	var offers []<-chan struct{}
	for _, p := range req.Partitions {
		r, follower, err := l.replica(req, p)
		if follower {
			awaitOffset(ctx, r, p.Offset)
		} else if err == nil {
			if _, pending := l.preferred(req, p, r); pending != nil {
				offers = append(offers, pending)
			}
		}
	}
	for _, pending := range offers {
		select {
		case <-pending:
		case <-ctx.Done():
		}
	}
	if req.Waited != nil {
		*req.Waited += time.Since(began)
	}
}

// rackAware reports whether a partition of a fetch may be served by a follower in the consumer's rack.
func rackAware(req api.FetchRequest, p api.FetchPartition) bool {
	return req.Rack != "" && !req.Local && !p.LeaderOnly
}

// preferred returns the follower to which a leader redirects a consumer, or nil. If pending is not nil, the answer may
// change when it is closed.
func (l *Log) preferred(
	req api.FetchRequest, p api.FetchPartition, leader *partition.Replica,
) (_ *api.Endpoint, pending <-chan struct{}) {
	if !rackAware(req, p) || req.Rack == l.cfg.Rack || l.cfg.NoFollowerReads {
		return nil, nil
	}
	state, bounds := l.route.Metadata.Latest(), leader.Offsets()
	assigned := state.Find(p.TopicPartition)
	term, err := leader.Serving()
	if assigned == nil || err != nil || p.Offset < bounds.LogStart || p.Offset > bounds.HighWatermark {
		return nil, nil
	}
	for _, follower := range assigned.Replicas {
		b := state.Brokers[follower.Broker]
		if b == nil || b.Rack != req.Rack || !mayServe(assigned, follower) || !l.route.Serves(b.ID) ||
			req.KafkaListener != "" && b.KafkaAddrs[req.KafkaListener] == "" {
			continue
		}
		accepted, pending := l.lessor.need(leaseKey{leader, term, p.TopicPartition, assigned.Group, follower})
		if accepted {
			return new(b.Endpoint()), nil
		}
		if pending != nil {
			return nil, pending
		}
	}
	return nil, nil
}

// returnToLeader sends a consumer to the leader of a partition that this broker could not serve. It replaces a
// follower's errors, because only the leader can tell that an offset is out of range.
func (l *Log) returnToLeader(out *api.FetchResult) {
	p := l.route.Metadata.Latest().Find(out.TopicPartition)
	if out.Follower {
		leader := api.NoBroker
		if p != nil {
			leader = l.route.Leader(p)
		}
		out.Err = l.route.LeaderElsewhere(out.TopicPartition, leader)
	}
	e, ok := errors.AsType[*api.Error](out.Err)
	if !ok || p == nil {
		return
	}
	switch e.Code {
	case api.CodeNotLeader, api.CodeLeaderNotAvailable, api.CodeShuttingDown, api.CodeStorageFull:
		if e.Leader != nil {
			out.PreferredReplica, out.LeaderEpoch = e.Leader, e.LeaderEpoch
		} else if p.Leader != l.route.ID { // this broker may be cut off from a leader that the consumer can reach
			out.PreferredReplica, out.LeaderEpoch = l.route.Endpoint(p.Leader), p.LeaderEpoch
		}
	}
}
