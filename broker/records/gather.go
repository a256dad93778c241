package records

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/ops/anywhere"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// gather serves anywhere.Fetch. Its reads do not wait. Between them, it waits at the leaders' watchers.
func (l *Log) gather(ctx context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	waiting, cancel := context.WithTimeout(ctx, req.MaxWait)
	defer cancel()
	for again := false; ; again = true {
		results, byLeader := l.gatherNow(ctx, req)
		failed, enough := false, false
		for i, r := range results {
			failed = failed || r.Err != nil
			enough = enough || r.Next > req.Partitions[i].Offset || r.Err != nil && !anywhere.Transient(r.Err)
		}
		if enough || waiting.Err() != nil {
			return results, l.route.Error(ctx.Err(), nil)
		}
		began := time.Now()
		if failed || again { // a watcher that wakes for nothing must not cause a busy loop
			wake.Pause(waiting, l.route.Patience())
		}
		if !failed {
			l.awaitRecords(waiting, req, byLeader)
		}
		if req.Waited != nil {
			*req.Waited += time.Since(began)
		}
		if waiting.Err() != nil {
			return results, l.route.Error(ctx.Err(), nil)
		}
	}
}

// gatherNow asks each leader once. byLeader has indexes into the request's partitions.
func (l *Log) gatherNow(
	ctx context.Context, req api.FetchRequest,
) (results []api.FetchResult, byLeader map[api.BrokerID][]int) {
	results, byLeader = make([]api.FetchResult, len(req.Partitions)), map[api.BrokerID][]int{}
	for i, p := range req.Partitions {
		leader, err := l.route.FindLeader(p.TopicPartition)
		if results[i].TopicPartition, results[i].Next, results[i].Err = p.TopicPartition, p.Offset, err; err == nil {
			byLeader[leader] = append(byLeader[leader], i)
		}
	}
	var read atomic.Int64
	gate := memlimit.GateOf(ctx)
	if !gate.Enter(ctx, req.MaxWait) {
		return results, byLeader
	}
	defer func() { gate.Leave(read.Load()) }()
	var wg panics.WaitGroup
	for leader, indexes := range byLeader {
		share := gatherRequest{Isolation: req.Isolation,
			MaxBytes: min(max(cmp.Or(req.MaxBytes, browseBytes)/len(byLeader), 1), browseBytes)}
		for _, i := range indexes {
			share.Partitions = append(share.Partitions, req.Partitions[i])
		}
		wg.Go(func() {
			found, err := l.watcherOf(leader).read(ctx, share)
			for j, i := range indexes {
				if results[i].Err = err; err == nil {
					results[i] = found[j]
					read.Add(int64(found[j].Bytes))
				}
			}
		})
	}
	wg.Wait()
	return results, byLeader
}

// read returns one result for each partition.
func (w *watcher) read(ctx context.Context, req gatherRequest) ([]api.FetchResult, error) {
	router := w.log.route
	ctx, cancel := context.WithTimeout(ctx, router.CallTimeout)
	defer cancel()
	select {
	case w.reads <- struct{}{}:
		defer func() { <-w.reads }()
	case <-ctx.Done():
		return nil, router.Error(ctx.Err(), nil)
	}
	found, err := methodGather.Call(ctx, router.Peers, metadata.ServerAddress(w.leader), req)
	if err == nil && len(found) != len(req.Partitions) {
		err = fmt.Errorf("broker %d returned %d results for %d partitions", w.leader, len(found), len(req.Partitions))
	}
	return found, router.CallError(err, nil)
}

func (l *Log) onGather(ctx context.Context, req gatherRequest) ([]api.FetchResult, error) {
	return l.fetchHere(ctx, api.FetchRequest{Partitions: req.Partitions, MaxBytes: req.MaxBytes, Isolation: req.Isolation})
}
