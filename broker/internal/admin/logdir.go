package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// LogDir implements api.Replicas.
func (ad *Admin) LogDir(ctx context.Context) (api.LogDir, error) {
	out := api.LogDir{Path: ad.cfg.DataDir, TotalBytes: -1, UsableBytes: -1}
	if n, err := ad.cfg.FS.FreeBytes(ad.cfg.DataDir); err == nil {
		out.UsableBytes = n
	}
	if n, err := vfs.TotalBytes(ad.cfg.DataDir); err == nil {
		out.TotalBytes = n
	}
	here, partitions := ad.openReplicasHere()
	leaders := ad.route.Statuses(ctx, partitions)
	for i, st := range here {
		r := api.LocalReplica{TopicPartition: partitions[i].TP(), SizeBytes: st.Bytes, Lag: -1}
		if leaders[i].Leads {
			r.Lag = lagOf(st, leaders[i])
		}
		out.Replicas = append(out.Replicas, r)
	}
	return out, nil
}

// lagOf returns how many committed records a replica lacks. A replica that has stored all entries lacks none, even if
// it has not heard yet that they are committed.
func lagOf(replica, leader replicas.Status) int64 {
	if replica.LastIndex >= leader.LastIndex {
		return 0
	}
	return record.Distance(replica.HighWatermark, leader.HighWatermark)
}

// openReplicasHere lists this broker's open replicas with their partitions, by name.
func (ad *Admin) openReplicasHere() ([]replicas.Status, []*metadata.Partition) {
	list := ad.route.Replicas().All()
	slices.SortFunc(list, func(x, y *replicas.Replica) int {
		if c := strings.Compare(x.TP.Topic, y.TP.Topic); c != 0 {
			return c
		}
		return int(x.TP.Partition) - int(y.TP.Partition)
	})
	var statuses []replicas.Status
	var partitions []*metadata.Partition
	for _, h := range list {
		st := h.Status()
		if _, p := h.Assigned(); st.Open && p != nil {
			statuses, partitions = append(statuses, st), append(partitions, p)
		}
	}
	return statuses, partitions
}

// Producers implements api.Replicas.
func (ad *Admin) Producers(ctx context.Context, tp api.TopicPartition) ([]api.ProducerState, error) {
	r := ad.ReplicaHere(tp)
	if r == nil {
		var err error
		if r, err = ad.route.Records(ctx, tp); err != nil {
			return nil, err
		}
	}
	list := r.Producers()
	out := make([]api.ProducerState, len(list))
	for i, p := range list {
		out[i] = api.ProducerState{
			ProducerID: api.ProducerID{ID: p.ID, Epoch: p.Epoch}, LastSequence: p.LastSequence, LastTimestamp: p.LastTimestamp,
			TransactionStart: p.TransactionStart, CoordinatorEpoch: p.CoordinatorEpoch,
		}
	}
	return out, nil
}

// ReplicaHere is this broker's replica of a partition, whether it leads or not; nil if there is none, or it is not
// open.
func (ad *Admin) ReplicaHere(tp api.TopicPartition) *partition.Replica {
	if p := ad.node.Latest().Find(tp); p != nil {
		if h := ad.route.Replicas().Get(p); h != nil {
			return h.Open()
		}
	}
	return nil
}
