package tenantlimit_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
)

// BenchmarkNoisyTenant compares one tenant's produce latency alone, and next to a tenant that offers ten times its
// limit. The phases alternate, and include the initial bursts. Run it with -benchtime 1x.
func BenchmarkNoisyTenant(b *testing.B) {
	const limit, rounds, phase = 2_000_000, 2, 8 * time.Second
	c := start(b)
	quiet := c.tenant(b, "quiet", client.TenantResources{})
	noisy := c.tenant(b, "noisy", client.TenantResources{ProduceBytesPerSecond: limit})
	quiet.createTopic()
	noisy.createTopic()
	probe := quiet.kafka()
	must(b, quiet.produce(probe, 300))
	var alone, together []time.Duration
	var admitted atomic.Int64
	for b.Loop() {
		for range rounds {
			alone = append(alone, quiet.latencies(probe, phase)...)
			cl := noisy.kafka(kgo.MaxBufferedBytes(4 * limit))
			must(b, noisy.produce(cl, 3))
			var wg sync.WaitGroup
			wg.Go(func() { offer(b.Context(), cl, 10*limit, phase, &admitted) })
			together = append(together, quiet.latencies(probe, phase)...)
			wg.Wait()
			cl.Close()
		}
	}
	b.ReportMetric(p99(alone), "alone-p99-ms")
	b.ReportMetric(p99(together), "together-p99-ms")
	b.ReportMetric(float64(admitted.Load())/(float64(b.N)*rounds*phase.Seconds())/limit, "admitted/limit")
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
