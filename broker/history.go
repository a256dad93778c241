package broker

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/panics"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// remember keeps the history of this broker, and looks after the lag of the groups that it coordinates.
func (b *Broker) remember() {
	tick := time.NewTicker(api.HistoryStep)
	defer tick.Stop()
	var nextLags time.Time
	for {
		began := time.Now()
		if !began.Before(nextLags) {
			var lags []metrics.Lag
			_ = b.panics.Run(panics.Metrics, "lag", func() { lags = b.groups.Lags(b.ctx) })
			b.lags.Store(&lags)
			// However many groups there are, this takes a hundredth of the time at most.
			nextLags = began.Add(100 * time.Since(began))
		}
		disk := metrics.Disk{Free: -1, Total: -1}
		if n, err := b.cfg.Seams.PartitionFS.FreeBytes(b.cfg.DataDir); err == nil {
			disk.Free = n
		}
		if n, err := vfs.TotalBytes(b.cfg.DataDir); err == nil {
			disk.Total = n
		}
		_ = b.panics.Run(panics.Metrics, "history", func() { b.metrics.Remember(began, disk, *b.lags.Load()) })
		select {
		case <-tick.C:
		case <-b.ctx.Done():
			return
		}
	}
}

// History implements api.History.
func (b *Broker) History(ctx context.Context, req api.HistoryRequest) ([]api.Series, error) {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Timing.CallTimeout)
	defer cancel()
	var mu sync.Mutex
	var out []api.Series
	var g panics.Group
	g.SetLimit(16)
	for id := range b.node.State().Brokers {
		if !b.answers(id) {
			continue
		}
		g.Go(func() error {
			list, err := methodHistory.Call(ctx, b.transport, metadata.ServerAddress(id), req)
			mu.Lock()
			defer mu.Unlock()
			out = append(out, list...)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		b.log.Debug("asking brokers for their history", "error", err)
	}
	return out, nil
}

func (b *Broker) onHistory(_ context.Context, req api.HistoryRequest) ([]api.Series, error) {
	list := b.metrics.History(req)
	for i := range list {
		list[i].Broker = b.cfg.ID
	}
	return list, nil
}
