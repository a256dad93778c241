package records

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/route"
)

// ListOffset implements api.Log.
func (l *Log) ListOffset(ctx context.Context, tp api.TopicPartition, pos api.Position) (api.ListedOffset, error) {
	h, err := l.route.LedHere(ctx, tp)
	if err != nil {
		return api.ListedOffset{}, err
	}
	r, err := l.route.RecordsOf(h)
	if err != nil {
		return api.ListedOffset{}, err
	}
	term, err := r.Serving()
	if err != nil {
		return api.ListedOffset{}, l.route.Error(err, &tp)
	}
	out := api.ListedOffset{Offset: -1, Timestamp: -1, LeaderEpoch: int32(term), PartitionID: api.PartitionID(h.Group)}
	bounds := r.Offsets()
	if end := r.RemoteStatus().ArchivedEnd; end > 0 {
		out.LocalStart, out.ArchivedEnd = max(r.LocalStart(), bounds.LogStart), end
	}
	found := true
	switch pos.Kind {
	case api.PositionEarliest:
		out.Offset = bounds.LogStart
	case api.PositionLatest:
		out.Offset = bounds.End(pos.Isolation)
	case api.PositionTimestamp:
		out.Offset, out.Timestamp, found, err = r.OffsetForTimestamp(pos.Timestamp, pos.Isolation)
	case api.PositionMaxTimestamp:
		out.Offset, out.Timestamp, found, err = r.MaxTimestamp(pos.Isolation)
	default:
		err = api.Errorf(api.CodeInvalidRequest, "position kind %d is unknown", pos.Kind)
	}
	if err != nil {
		return api.ListedOffset{}, l.route.Error(err, &tp)
	}
	if !found {
		out.Offset, out.Timestamp = -1, -1
	}
	// Only now: a leader that was cut off may not know yet that another one has acknowledged more.
	if err := l.route.Confirm(ctx, r, term); err != nil {
		return api.ListedOffset{}, l.route.Error(err, &tp)
	}
	return out, nil
}

// ListOffsetAnywhere implements api.Anywhere.
func (l *Log) ListOffsetAnywhere(
	ctx context.Context, tp api.TopicPartition, pos api.Position,
) (api.ListedOffset, error) {
	ctx, cancel := context.WithTimeout(ctx, l.route.CallTimeout)
	defer cancel()
	return route.AskLeader(ctx, l.route, tp,
		func(ctx context.Context, leader raft.ServerAddress) (api.ListedOffset, error) {
			return methodListOffset.Call(ctx, l.route.Peers, leader, listOffsetRequest{TP: tp, Position: pos})
		})
}

type listOffsetRequest struct {
	TP       api.TopicPartition
	Position api.Position
}

func (l *Log) onListOffset(ctx context.Context, req listOffsetRequest) (api.ListedOffset, error) {
	return l.ListOffset(ctx, req.TP, req.Position)
}
