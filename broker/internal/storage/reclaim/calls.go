package reclaim

import (
	"context"
	"math"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
)

type deleteRequest struct {
	tp     api.TopicPartition
	id     api.PartitionID
	before record.Offset
}

var (
	// methodFetches returns partition.Replica.LowestFetch for each partition.
	methodFetches = calls.Method[[]api.TopicPartition, []record.Offset]{Number: peercall.ReclaimFetches,
		Request:  func(f *calls.Fields, r *[]api.TopicPartition) { calls.List(f, r, partitionFields) },
		Response: func(f *calls.Fields, r *[]record.Offset) { calls.List(f, r, calls.Int) }}
	methodDelete = calls.Method[deleteRequest, struct{}]{Number: peercall.ReclaimDelete, Response: calls.Nothing,
		Request: func(f *calls.Fields, r *deleteRequest) {
			partitionFields(f, &r.tp)
			calls.Uint(f, &r.id)
			calls.Int(f, &r.before)
		}}
)

func partitionFields(f *calls.Fields, tp *api.TopicPartition) {
	calls.String(f, &tp.Topic)
	calls.Int(f, &tp.Partition)
}

// limitToFetches protects readers without a group, such as mirrors. It asks all replicas, because a reader may use a
// follower, or may not have found a new leader yet. A broker that does not answer is taken to have no readers.
func (e *Engine) limitToFetches(ctx context.Context, list []*candidate) {
	ctx, cancel := context.WithTimeout(ctx, e.route.CallTimeout)
	defer cancel()
	byBroker := map[api.BrokerID][]*candidate{}
	for _, c := range list {
		for _, r := range c.partition.Voters {
			byBroker[r.Broker] = append(byBroker[r.Broker], c)
		}
	}
	var mu sync.Mutex // guards the candidates' offsets
	var wg panics.WaitGroup
	for id, hosted := range byBroker {
		wg.Go(func() {
			offsets, _ := methodFetches.Call(ctx, e.route.Peers, metadata.ServerAddress(id), partitionsOf(hosted))
			mu.Lock()
			defer mu.Unlock()
			for i := range min(len(offsets), len(hosted)) {
				hosted[i].before = min(hosted[i].before, offsets[i])
			}
		})
	}
	wg.Wait()
}

func (e *Engine) onFetches(_ context.Context, tps []api.TopicPartition) ([]record.Offset, error) {
	offsets := make([]record.Offset, len(tps))
	for i, tp := range tps {
		offsets[i] = math.MaxInt64
		if r, err := e.route.LocalRecords(tp); err == nil {
			offsets[i] = r.LowestFetch()
		}
	}
	return offsets, nil
}

func (e *Engine) delete(ctx context.Context, c *candidate) error {
	req := deleteRequest{c.partition.TP(), api.PartitionID(c.partition.Group), c.before}
	leader := e.route.Leader(c.partition)
	if leader == api.NoBroker {
		return e.route.LeaderElsewhere(req.tp, leader)
	}
	_, err := methodDelete.Call(ctx, e.route.Peers, metadata.ServerAddress(leader), req)
	return err
}

func (e *Engine) onDelete(ctx context.Context, req deleteRequest) (none struct{}, _ error) {
	s, err := e.route.UpToDate(ctx)
	if err != nil {
		return none, err
	}
	r, err := e.route.RecordsNow(req.tp)
	if err != nil {
		return none, err
	}
	if err := e.route.CheckIdentity(req.tp, req.id); err != nil {
		return none, err
	}
	if !e.eligible(s, req.tp.Topic) {
		return none, api.Errorf(api.CodePolicyViolation, "topic %q retains its acknowledged messages", req.tp.Topic)
	}
	return none, r.DeleteSettled(ctx, min(req.before, r.LowestFetch()))
}
