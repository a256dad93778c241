package reshard

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/streams/shard"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/record"
)

// callsMax bounds the calls that one change has in flight.
const callsMax = 16

var methodEpoch = calls.Method[epochRequest, record.Offset]{Number: peercall.ShardsEpoch, Request: epochFields,
	Response: calls.Int[record.Offset]}

type epochRequest struct {
	TP    api.TopicPartition
	ID    api.PartitionID
	Epoch uint64
}

func epochFields(f *calls.Fields, r *epochRequest) {
	calls.TopicPartition(f, &r.TP)
	calls.Uint(f, &r.ID)
	calls.Uint(f, &r.Epoch)
}

func (e *Engine) onEpoch(ctx context.Context, req epochRequest) (record.Offset, error) {
	h, err := e.route.LedHere(ctx, req.TP)
	if err != nil {
		return 0, err
	}
	if api.PartitionID(h.Group) != req.ID {
		return 0, route.UnknownPartition(req.TP)
	}
	r, err := e.route.RecordsOf(h)
	if err != nil {
		return 0, err
	}
	if r.Mirrored() { // its end is not final
		return 0, api.Errorf(api.CodeLeaderNotAvailable, "%s/%d is still a mirror", req.TP.Topic, req.TP.Partition)
	}
	return r.RaiseShardEpoch(ctx, req.Epoch)
}

// finish takes a change through its second and third step. The children go first, so that the parents take records for
// as long as a child has no leader.
func (e *Engine) finish(ctx context.Context, t *metadata.Topic) error {
	children := slices.DeleteFunc(slices.Clone(t.Shards.Pending), func(s shard.Shard) bool { return s.Closed })
	if _, err := e.raise(ctx, t, children, shard.ID.OpenEpoch); err != nil {
		return err
	}
	ends, err := e.raise(ctx, t, t.Shards.Closing(), shard.ID.SealedEpoch)
	if err != nil {
		return err
	}
	if err := e.route.Change(ctx, setShards(t, t.Shards.Finish(ends, e.cfg.Now().UnixMilli()))); err != nil {
		return err
	}
	e.route.Logger.Info("resharded a stream", "topic", t.Name, "closed", len(ends), "opened", len(children))
	return nil
}

// raise raises the epochs of the shards' partitions, and returns their high watermarks.
func (e *Engine) raise(
	ctx context.Context, t *metadata.Topic, shards []shard.Shard, epoch func(shard.ID) uint64,
) ([]record.Offset, error) {
	targets := make([]epochTarget, len(shards))
	for i, s := range shards {
		targets[i] = epochTarget{s.Partition, epoch(s.ID)}
	}
	return e.raiseAll(ctx, t, targets)
}

// epochTarget is the shard epoch that a partition is to have.
type epochTarget struct {
	partition int32
	epoch     uint64
}

func (e *Engine) raiseAll(ctx context.Context, t *metadata.Topic, targets []epochTarget) ([]record.Offset, error) {
	ends, slots := make([]record.Offset, len(targets)), make(chan struct{}, callsMax)
	ctx, cancel := context.WithTimeout(ctx, e.route.CallTimeout)
	defer cancel()
	var g panics.Group
	for i, s := range targets {
		req := epochRequest{TP: api.TopicPartition{Topic: t.Name, Partition: s.partition},
			ID: api.PartitionID(t.Partitions[s.partition].Group), Epoch: s.epoch}
		slots <- struct{}{}
		g.Go(func() (err error) {
			defer func() { <-slots }()
			ends[i], err = route.AskLeader(ctx, e.route, req.TP,
				func(ctx context.Context, leader raft.ServerAddress) (record.Offset, error) {
					return methodEpoch.Call(ctx, e.route.Peers, leader, req)
				})
			return err
		})
	}
	return ends, g.Wait()
}
