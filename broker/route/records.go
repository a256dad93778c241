package route

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition"
)

// Records is LedHere for partitions that hold records, and returns their open replica.
func (r *Router) Records(ctx context.Context, tp api.TopicPartition) (*partition.Replica, error) {
	h, err := r.LedHere(ctx, tp)
	if err != nil {
		return nil, err
	}
	return r.RecordsOf(h)
}

// RecordsNow is Records without waiting.
func (r *Router) RecordsNow(tp api.TopicPartition) (*partition.Replica, error) {
	h, err := r.LedHereNow(tp)
	if err != nil {
		return nil, err
	}
	return r.RecordsOf(h)
}

// LocalRecords is RecordsNow that returns a follower, too. A broker offers no followers while it stops, or before its
// metadata have been up to date once (see confirmTopic).
func (r *Router) LocalRecords(tp api.TopicPartition) (*partition.Replica, error) {
	synced := r.Synced() // before the State that it is about
	state := r.Metadata.Latest()
	if p := state.Find(tp); p != nil && synced && !r.Stopping() {
		if h := r.Replicas().Get(p); h != nil && !state.Recovering(p.Group) {
			return r.RecordsOf(h)
		}
	}
	return r.RecordsNow(tp)
}

// RecordsOf is the open replica of a partition that holds records: the others take their commands from coordinators
// only.
func (r *Router) RecordsOf(h *replicas.Replica) (*partition.Replica, error) {
	if t, _ := h.Assigned(); t.Kind == metadata.KindCoordinator {
		return nil, &api.Error{Code: api.CodeInvalidTopic, TP: &h.TP,
			Message: h.TP.Topic + " holds coordinator state, not records"}
	}
	if open := h.Open(); open != nil {
		return open, nil
	}
	return nil, r.Error(partition.ErrClosed, &h.TP)
}

// Confirm makes sure that what was read of the leader of a term was not stale, for as long as a request waits for a
// leader.
func (r *Router) Confirm(ctx context.Context, replica *partition.Replica, term uint64) error {
	ctx, cancel := context.WithTimeout(ctx, r.LeaderWait)
	defer cancel()
	return replica.ConfirmLeader(ctx, term)
}
