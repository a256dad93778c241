package e2e

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
)

// BenchmarkNoisyTenant measures one tenant's produce latency next to a tenant that offers a multiple of its limit.
// later-p99 leaves out the initial burst. Run it with -benchtime 1x.
func BenchmarkNoisyTenant(b *testing.B) {
	const limit, phase = 2_000_000, 8 * time.Second
	c := startForTenants(b)
	quiet := c.tenant(b, "quiet", client.TenantResources{})
	quiet.createTopic()
	probe := quiet.kafka()
	must(b, quiet.produce(probe, 300))
	tenants := 0
	for _, load := range []struct {
		name       string
		times      float64
		batchBytes int32
	}{{"idle", 0, 1e6}, {"at-limit", 1, 1e6}, {"tenfold", 10, 1e6}, {"small-batches", 10, 64 << 10}} {
		b.Run(load.name, func(b *testing.B) {
			tenants++
			noisy := c.tenant(b, fmt.Sprint("noisy", tenants), client.TenantResources{ProduceBytesPerSecond: limit})
			noisy.createTopic()
			cl := noisy.kafka(kgo.MaxBufferedBytes(4*limit), kgo.ProducerBatchMaxBytes(load.batchBytes))
			must(b, noisy.produce(cl, 3))
			quiet.latencies(probe, 2*time.Second) // the brokers exchange the new tenant's usage
			var took []time.Duration
			var admitted atomic.Int64
			for b.Loop() {
				var wg sync.WaitGroup
				wg.Go(func() { offer(b.Context(), cl, load.times*limit, phase, &admitted) })
				took = append(took, quiet.latencies(probe, phase)...)
				wg.Wait()
			}
			b.ReportMetric(p99(took[len(took)/4:]), "later-p99-ms")
			b.ReportMetric(p99(took), "p99-ms")
			b.ReportMetric(float64(admitted.Load())/b.Elapsed().Seconds()/limit, "admitted/limit")
		})
	}
}

// offer drops the records that do not fit into the client's buffer.
func offer(ctx context.Context, cl *kgo.Client, rate float64, d time.Duration, admitted *atomic.Int64) {
	value, tick := make([]byte, 10_000), time.Tick(5*time.Millisecond)
	for sent, began := 0, time.Now(); time.Since(began) < d; <-tick {
		for ; float64(sent*len(value)) < rate*time.Since(began).Seconds(); sent++ {
			cl.TryProduce(ctx, &kgo.Record{Partition: int32(sent % 3), Value: value}, func(_ *kgo.Record, err error) {
				if err == nil {
					admitted.Add(int64(len(value)))
				}
			})
		}
	}
}

// latencies sends 200 records of 1 kB a second, without waiting for earlier ones.
func (u *tenant) latencies(cl *kgo.Client, d time.Duration) []time.Duration {
	const every = 5 * time.Millisecond
	took, tick := make([]time.Duration, d/every), time.Tick(every)
	var wg sync.WaitGroup
	for i := range took {
		began := <-tick
		wg.Go(func() {
			r := &kgo.Record{Partition: int32(i % 3), Value: make([]byte, 1000)}
			if err := cl.ProduceSync(u.Context(), r).FirstErr(); err != nil {
				u.Error(err)
			}
			took[i] = time.Since(began)
		})
	}
	wg.Wait()
	return took
}

func p99(took []time.Duration) float64 {
	slices.Sort(took)
	return took[len(took)*99/100].Seconds() * 1000
}
