package client

import (
	"context"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// RecoverRequest names the brokers whose data directories are lost for good.
type RecoverRequest struct {
	Lost []int32
	// Execute carries the plan out. Without it, nothing changes.
	Execute bool
	// RecreateEmpty continues partitions without a survivor with an empty log, instead of leaving them offline.
	RecreateEmpty bool
}

// RecoveryReport is the plan or the result of a recovery from a lost quorum.
type RecoveryReport struct {
	ID, ClusterID string
	// Phase is "planned", "started", "reconciling" or "finished".
	Phase string
	// Started and Finished are zero until then.
	Started, Finished time.Time
	Lost              []int32
	Metadata          RecoveredMetadata
	// Partitions are those that have lost their majority. All others are left alone.
	Partitions []RecoveredPartition
	// Warnings are what the operator has to know or do. Findings are what the last phase has found and changed.
	Warnings, Findings []string
}

// RecoveredMetadata describes the copy of the metadata from which the cluster continues.
type RecoveredMetadata struct {
	// Forced is false if the metadata has kept its majority.
	Forced    bool
	Survivor  int32
	LastIndex uint64
	// Missing says in words what may be missing.
	Missing string
}

// RecoveredPartition describes a partition that has lost its majority.
type RecoveredPartition struct {
	TopicPartition
	// Action is "forced", "recreated" or "offline".
	Action string
	// Survivor is -1 if the partition stays offline. LastOffset is -1 if there is no record.
	Survivor   int32
	LastOffset int64
	// Missing says in words what may be missing.
	Missing string
}

// Recover plans the recovery from a lost quorum, or carries it out and waits until it has finished. It may lose
// acknowledged records: see docs/operating/recovery.md. A repeated call continues the recovery, or returns its report.
//
// The request timeout bounds only the search for a broker, and the retries after a failure. On a secured cluster the
// client needs the certificate of a super user, and no password or token.
func (a *Admin) Recover(ctx context.Context, req RecoverRequest) (RecoveryReport, error) {
	q := &pb.RecoverRequest{LostBrokerIds: req.Lost, Execute: req.Execute, RecreateEmpty: req.RecreateEmpty}
	var giveUpAt time.Time
	for attempt := 0; ; attempt++ {
		r, err := a.recoverOnce(ctx, q)
		if err == nil {
			return recoveryReportFrom(r), nil
		}
		if giveUpAt.IsZero() {
			giveUpAt = time.Now().Add(a.client.cfg.requestTimeout)
		}
		if !IsRetriable(err) || time.Now().After(giveUpAt) || a.client.pause(ctx, attempt) != nil {
			return RecoveryReport{}, err
		}
	}
}

// recoverOnce finds a broker by a health check, which it answers even if it is not ready.
func (a *Admin) recoverOnce(ctx context.Context, q *pb.RecoverRequest) (*pb.RecoverResponse, error) {
	var broker grpc.ClientConnInterface
	err := a.client.callAny(ctx, "Recover", func(ctx context.Context, cn *conn) error {
		broker = cn.cc
		_, err := healthpb.NewHealthClient(cn.cc).Check(ctx, &healthpb.HealthCheckRequest{})
		return err
	})
	if err != nil {
		return nil, err
	}
	r, err := pb.NewRecoveryClient(broker).Recover(ctx, q)
	return r, toError(ctx, "Recover", err)
}

func recoveryReportFrom(r *pb.RecoverResponse) RecoveryReport {
	m := r.GetMetadata()
	out := RecoveryReport{ID: r.Id, ClusterID: r.ClusterId, Phase: r.Phase, Lost: r.LostBrokerIds,
		Warnings: r.Warnings, Findings: r.Findings,
		Metadata: RecoveredMetadata{Forced: m.GetForced(), Survivor: m.GetSurvivorId(), LastIndex: m.GetLastIndex(),
			Missing: m.GetMissing()}}
	if r.StartedMs != 0 {
		out.Started = time.UnixMilli(r.StartedMs)
	}
	if r.FinishedMs != 0 {
		out.Finished = time.UnixMilli(r.FinishedMs)
	}
	for _, p := range r.Partitions {
		out.Partitions = append(out.Partitions, RecoveredPartition{
			TopicPartition: TopicPartition{Topic: p.Topic, Partition: p.Partition}, Action: p.Action,
			Survivor: p.SurvivorId, LastOffset: p.LastOffset, Missing: p.Missing})
	}
	return out
}
