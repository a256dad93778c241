package e2e

import (
	"fmt"
	"io"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/mqtt/packet"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// TestCounts is not parallel, because it counts for the whole process. Background work and a slow machine only raise
// the counts, so each case repeats its measurement until one is within the bound.
func TestCounts(t *testing.T) {
	cluster := startSingle(t).cluster
	t.Run("allocations", func(t *testing.T) { allocationsPerMessage(suite{t, cluster}) })
	t.Run("goroutines", func(t *testing.T) { goroutinesPerMessage(suite{t, cluster}) })
	t.Run("batches", func(t *testing.T) { batchesOfManyPublishers(suite{t, cluster}) })
}

// wantAtMost repeats a measurement until its result is within a bound.
func (s suite) wantAtMost(bound float64, what string, measure func() float64) {
	s.cluster.Eventually(what, func() error {
		n := measure()
		if n > bound {
			return fmt.Errorf("got %.2f, want at most %v", n, bound)
		}
		s.Logf("%.2f %s", n, what)
		return nil
	})
}

// countBatches returns how many batches hold the next records of a partition, and advances the offset.
func (s suite) countBatches(next *api.FetchPartition, records int) (batches int) {
	for end := next.Offset + record.Offset(records); next.Offset < end; {
		read, err := s.cluster.Broker(1).Fetch(s.Context(), api.FetchRequest{Partitions: []api.FetchPartition{*next}})
		must(s.T, err)
		must(s.T, read[0].Err)
		batches, next.Offset = batches+len(read[0].Batches), read[0].Next
	}
	return batches
}

func firstOffset(topic string) *api.FetchPartition {
	return &api.FetchPartition{TopicPartition: api.TopicPartition{Topic: topic}, MaxBytes: 1 << 20}
}

// allocationsPerMessage has an allowance for each batch, because their number depends on the speed of the machine.
func allocationsPerMessage(s suite) {
	const messages, pubAckBytes, perBatch = 1000, 4, 150
	s.createTopic("allocations")
	pub := s.dial(1, packet.V311).connect(packet.Login{ClientID: "allocations", CleanStart: true})
	var wire []byte
	for i := range messages {
		m := message("allocations/a", strings.Repeat("x", 100))
		m.ID = uint16(i + 1)
		wire = m.Append(wire, packet.V311)
	}
	next := firstOffset("allocations")
	s.wantAtMost(18, "allocations per published message", func() float64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		pub.raw(string(wire))
		_, err := io.CopyN(io.Discard, pub.conn.In, messages*pubAckBytes)
		must(s.T, err)
		runtime.ReadMemStats(&after)
		return float64(int(after.Mallocs-before.Mallocs)-perBatch*s.countBatches(next, messages)) / messages
	})
}

// goroutinesPerCall returns how many goroutines the process starts during a call of f, on average.
func goroutinesPerCall(f func()) float64 {
	const calls = 4
	sample := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	f()
	metrics.Read(sample)
	before := sample[0].Value.Uint64()
	for range calls {
		f()
	}
	metrics.Read(sample)
	return float64(sample[0].Value.Uint64()-before) / calls
}

// goroutinesPerMessage allows one goroutine for the PUBACK, one for the delivery, and those of the append itself. The
// relay needs none, and the subscriber's read needs neither one nor a watch.
func goroutinesPerMessage(s suite) {
	s.createTopic("goroutines")
	pub, sub := s.clean(1), s.clean(1).subscribe("goroutines/#")
	appends := goroutinesOfAppend(s)
	s.wantAtMost(2.5, "goroutines per delivered message, beside those of its append", func() float64 {
		return goroutinesPerCall(func() {
			pub.publish("goroutines/a", "x")
			sub.answer(packet.PubAck, sub.receive("goroutines/a", "x"))
		}) - appends
	})
}

// goroutinesOfAppend returns the least of several measurements.
func goroutinesOfAppend(s suite) float64 {
	s.cluster.CreateTopic("plain", 1, 1)
	s.cluster.Produce("plain", 0, "x")
	var counts []float64
	for range 5 {
		counts = append(counts, goroutinesPerCall(func() {
			_, err := s.cluster.Broker(1).Append(s.Context(),
				api.AppendRequest{TopicPartition: api.TopicPartition{Topic: "plain"}, Batch: recordtest.Batch(1, 1)})
			must(s.T, err)
		}))
	}
	return slices.Min(counts)
}

// batchesOfManyPublishers has each publisher wait for its PUBACK.
func batchesOfManyPublishers(s suite) {
	s.createTopic("batches")
	publishers := make([]*device, 50)
	for i := range publishers {
		publishers[i] = s.clean(1)
	}
	next := firstOffset("batches")
	s.wantAtMost(0.25, "batches per message", func() float64 {
		for _, pub := range publishers {
			pub.send(message("batches/a", "x"))
		}
		for _, pub := range publishers {
			pub.want(packet.PubAck, packet.Success)
		}
		return float64(s.countBatches(next, len(publishers))) / float64(len(publishers))
	})
}
