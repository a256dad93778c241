package broker

import (
	"context"
	"runtime"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/server/overload"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// MemoryMeasurement is the result of Config.MeasureMemory.
type MemoryMeasurement = overload.Measurement

// refreshPoolsEvery is how soon other pools can borrow the room that one has released.
const refreshPoolsEvery = 500 * time.Millisecond

// limitMemory creates the total that the pools draw on, and its guard.
func (b *Broker) limitMemory() {
	b.memoryTotal = pool.NewTotal(b.plan().Budget)
	if b.memoryTotal != nil && b.cfg.MeasureMemory != nil {
		b.overload = overload.New(overload.Config{Plan: b.plan(), Measure: b.cfg.MeasureMemory, Collect: runtime.GC,
			Clients: b.memoryHolders, Logger: b.log})
	}
	b.metrics.MemoryLimit.Set(float64(b.plan().Limit))
	b.metrics.LookAtMemory(func() metrics.Memory {
		s := b.overload.Status()
		return metrics.Memory{Budget: b.memoryTotal.Division(), OverloadLevel: int(s.Level), Disconnects: s.Disconnects}
	})
}

// watchMemory runs when all pools have joined the total.
func (b *Broker) watchMemory() {
	if b.overload != nil {
		b.wg.Go(func() { b.overload.Run(b.ctx) })
	}
	if b.memoryTotal != nil {
		b.runWhenReady("memory budget", b.refreshPools)
	}
}

func (b *Broker) refreshPools(ctx context.Context) {
	for wake.Pause(ctx, refreshPoolsEvery) {
		b.memoryTotal.Refresh()
	}
}

func (b *Broker) memoryHolders() (all []overload.Client) {
	for _, s := range b.startedServers() {
		all = append(all, s.Holders()...)
	}
	return all
}

func (b *Broker) memoryProblems() []api.PartitionProblem {
	s := b.overload.Status()
	if !s.Recent {
		return nil
	}
	return []api.PartitionProblem{api.ClusterProblem("broker %d was near its memory limit of %d MiB in the last minute: "+
		"it paused the clients that held the most, and disconnected %d", b.cfg.ID, b.plan().Limit>>20, s.RecentDisconnects)}
}
