package dispatch_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// acker acknowledges each message on arrival, and closes done after the last.
type acker struct {
	left int
	done chan struct{}
}

func (a *acker) Cancelled(string) {}

func (a *acker) Deliver(from mq.Consumer, deliveries []mq.Delivery) {
	for _, d := range deliveries {
		from.Written(d.Size)
		from.Settle(mq.Ack, d.Token)
		if a.left--; a.left == 0 {
			close(a.done)
		}
	}
}

func usage() (heap int64, goroutines int) {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc), runtime.NumGoroutine()
}

func TestIdleConsumersAreCheap(t *testing.T) {
	const n = 10_000
	c := start(t, 1)
	connect(t, c, 1)
	heapBefore, goroutinesBefore := usage()
	for range n {
		a := connect(t, c, 1)
		def := mq.QueueDefinition{Name: named(""), Exclusive: true}
		q, err := a.b.DeclareQueue(t.Context(), mq.DeclareQueue{QueueDefinition: def, Owner: a.Owner()})
		must(t, err)
		info := mq.ConsumerInfo{Owner: a.Owner()}
		_, err = a.b.Consume(t.Context(), mq.Consume{Queue: q.Name, ConsumerInfo: info, Receiver: &acker{}})
		must(t, err)
	}
	heap, goroutines := usage()
	each, started := (heap-heapBefore)/n, goroutines-goroutinesBefore
	t.Logf("%d bytes for each consumer with its queue; %d goroutines in all", each, started)
	if each > 10_000 || started > 100 {
		t.Error("want at most 10,000 bytes and 100 goroutines")
	}
}

// BenchmarkBacklog consumes 1 KiB messages of a durable queue through a broker that does not lead it.
func BenchmarkBacklog(b *testing.B) {
	c, q := start(b, 3), named("q")
	connect(b, c, 1).declare(mq.QueueDefinition{Name: q, Durable: true})
	_, rest := others(c, q)
	for _, prefetch := range []int{100, 1000} {
		b.Run(fmt.Sprint("prefetch=", prefetch), func(b *testing.B) {
			a, r := connect(b, c, rest[0]), &acker{b.N, make(chan struct{})}
			defer a.Close()
			a.publish(q, 1, b.N, make([]byte, 1024)...)
			b.ResetTimer()
			info := mq.ConsumerInfo{Owner: a.Owner(), Prefetch: prefetch}
			_, err := a.b.Consume(b.Context(), mq.Consume{Queue: q, ConsumerInfo: info, Receiver: r})
			must(b, err)
			next(b, r.done)
		})
	}
}

// BenchmarkSelector consumes from a durable queue with priorities, behind messages that the selector does not match.
func BenchmarkSelector(b *testing.B) {
	c := start(b, 3)
	for _, skipped := range []int{0, 90_000} {
		a, q := connect(b, c, 1), named(fmt.Sprint("q", skipped))
		a.declare(mq.QueueDefinition{Name: q, Durable: true, Arguments: mq.Table{"x-max-priority": int32(9)}})
		a.send(q, series(1, skipped)...)
		b.Run(fmt.Sprint("skipped=", skipped), func(b *testing.B) {
			a, r := connect(b, c, 1), &acker{b.N, make(chan struct{})}
			defer a.Close()
			a.publish(q, 1, b.N, make([]byte, 1024)...)
			b.ResetTimer()
			info := mq.ConsumerInfo{Owner: a.Owner(), Prefetch: 1000, Selector: "n IS NULL"}
			_, err := a.b.Consume(b.Context(), mq.Consume{Queue: q, ConsumerInfo: info, Receiver: r})
			must(b, err)
			next(b, r.done)
		})
	}
}
