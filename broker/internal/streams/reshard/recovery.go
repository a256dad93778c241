package reshard

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

// methodRepair raises a shard epoch unless the request has 0, and returns the epoch. It needs feature.Recovery.
var methodRepair = calls.Method[epochRequest, uint64]{Number: peercall.ShardsRepair, Request: epochFields,
	Response: calls.Uint[uint64]}

func (e *Engine) onRepair(ctx context.Context, req epochRequest) (uint64, error) {
	if _, err := e.onEpoch(ctx, req); err != nil {
		return 0, err
	}
	r, err := e.route.Records(ctx, req.TP)
	if err != nil {
		return 0, err
	}
	return r.ShardEpoch(), nil
}

// needsRepair returns the latest recovery if it has finished, and this controller has not checked a stream since.
func (e *Engine) needsRepair(t *metadata.Topic, w *watched) *metadata.Recovery {
	r := e.route.Metadata.Latest().Recovery
	if r == nil || r.Unfinished() || w.repaired == r.ID || t.ReadOnly() {
		return nil
	}
	return r
}

// repair makes the table of a stream and its partitions agree. A table that is ahead has the partitions follow it. One
// that is behind would send writers to a sealed partition for ever, so it gets new shards. It is idempotent.
func (e *Engine) repair(ctx context.Context, t *metadata.Topic, r *metadata.Recovery) error {
	epochs := map[int32]uint64{}
	for _, p := range t.Partitions {
		if entry := r.Find(p.Group); entry != nil && entry.Action == metadata.PartitionOffline {
			continue
		}
		epoch, err := e.repairEpoch(ctx, p, 0)
		if err != nil {
			return err
		}
		epochs[p.Partition] = epoch
	}
	// The epochs count only against the current table: another controller may have changed both.
	s, err := e.route.UpToDate(ctx)
	if err != nil {
		return err
	}
	if now := s.Topic(t.Name); now == nil || now.ID != t.ID || now.Shards.Revision != t.Shards.Revision {
		return api.Errorf(api.CodeReassignmentInProgress, "stream %q has changed", t.Name)
	}
	repair := t.Shards.Repair(epochs)
	for partition, epoch := range repair.Raise {
		if _, err := e.repairEpoch(ctx, t.Partitions[partition], epoch); err != nil {
			return err
		}
	}
	p := t.Shards.Plan()
	if err := p.Replace(repair.Replace); err != nil || p.Empty() {
		return err
	}
	cmd, err := e.begin(ctx, t, p)
	if err != nil {
		return err
	}
	e.route.Logger.Warn("replacing shards whose resharding was lost in a recovery", "topic", t.Name,
		"shards", repair.Replace)
	return e.route.Change(ctx, cmd)
}

func (e *Engine) repairEpoch(ctx context.Context, p *metadata.Partition, epoch uint64) (uint64, error) {
	req := epochRequest{TP: p.TP(), ID: api.PartitionID(p.Group), Epoch: epoch}
	return route.AskLeader(ctx, e.route, req.TP, func(ctx context.Context, leader raft.ServerAddress) (uint64, error) {
		return methodRepair.Call(ctx, e.route.Peers, leader, req)
	})
}
