package dispatch_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

var singleActive = mq.Table{"x-single-active-consumer": true}

// TestConsumers runs each case on a durable and a volatile queue, with connections to two brokers.
func TestConsumers(t *testing.T) {
	c := start(t, 3)
	for name, test := range map[string]func(t *testing.T, def mq.QueueDefinition, a, b *conn){
		"rotation": testRotation, "requeue": testRequeue, "get": testGet, "exclusive": testExclusive,
		"single": testSingleActive, "deletion": testDeletion, "expiry": testExpiry, "timeout": testTimeout,
		"ttl0": testZeroTTL,
	} {
		for _, durable := range []bool{false, true} {
			name := fmt.Sprint(name, "-durable-", durable)
			t.Run(name, func(t *testing.T) {
				test(t, mq.QueueDefinition{Name: named(name), Durable: durable}, connect(t, c, 1), connect(t, c, 2))
			})
		}
	}
	t.Run("owner", func(t *testing.T) {
		a, q := connect(t, c, 1), named("private")
		a.declare(mq.QueueDefinition{Name: q, Exclusive: true})
		connect(t, c, 2).wantRefusal(q, mq.ConsumerInfo{}, mq.Locked)
		a.consume(q, mq.ConsumerInfo{})
	})
	t.Run("takeover", func(t *testing.T) {
		a, q := connect(t, c, 1), named("takeover")
		a.declare(mq.QueueDefinition{Name: q, Durable: true, Arguments: mq.Table{
			"x-single-active-consumer": true, "x-queue-type": "quorum",
		}})
		a.publish(q, 1, 2)
		low := a.consume(q, mq.ConsumerInfo{Prefetch: 1})
		held := low.expect(1, 1)
		high := a.consume(q, mq.ConsumerInfo{Priority: 1})
		a.wantCounts(q, 1, 1, 2)
		low.Settle(mq.Ack, held...)
		high.expect(1, 2)
	})
}

func testRotation(_ *testing.T, def mq.QueueDefinition, a, b *conn) {
	a.declare(def)
	first, second := a.consume(def.Name, mq.ConsumerInfo{}), b.consume(def.Name, mq.ConsumerInfo{})
	preferred := b.consume(def.Name, mq.ConsumerInfo{Priority: 1, Prefetch: 2})
	a.publish(def.Name, 1, 8)
	preferred.expect(1, 1, 2)
	first.expect(1, 3, 5, 7)
	second.expect(1, 4, 6, 8)
}

func testRequeue(_ *testing.T, def mq.QueueDefinition, a, b *conn) {
	a.declare(def)
	a.publish(def.Name, 1, 5)
	r := b.consume(def.Name, mq.ConsumerInfo{Prefetch: 1})
	r.Settle(mq.Requeue, r.expect(1, 1)...)
	r.Settle(mq.Ack, r.expect(2, 1)...)
	r.SetPrefetch(2)
	r.expect(1, 2, 3)
	b.wantCounts(def.Name, 2, 2, 1)
	b.Close()
	r = a.consume(def.Name, mq.ConsumerInfo{})
	r.expect(2, 2, 3)
	r.expect(1, 4, 5)
}

func testGet(t *testing.T, def mq.QueueDefinition, a, b *conn) {
	a.declare(def)
	a.publish(def.Name, 1, 3)
	get := mq.GetMessage{Queue: def.Name, Owner: b.Owner()}
	for i, verb := range []mq.Verb{mq.Requeue, mq.Requeue, mq.Ack} {
		got, err := b.b.GetMessage(t.Context(), get)
		if err != nil || got.Count != i+1 || got.Message.MessageID != "1" || got.Ready != 2 {
			t.Fatalf("get %d: %+v, %v", i, got, err)
		}
		got.Settler.Settle(verb, got.Token)
	}
	if n, err := b.b.PurgeReady(t.Context(), mq.PurgeReady{Queue: get.Queue, Owner: get.Owner}); n != 2 {
		t.Fatalf("purged %d: %v", n, err)
	}
	a.consume(def.Name, mq.ConsumerInfo{})
	if got, err := b.b.GetMessage(t.Context(), get); err != nil || got.Message != nil {
		t.Fatalf("get from an empty queue: %+v, %v", got, err)
	}
}

func testExclusive(t *testing.T, def mq.QueueDefinition, a, b *conn) {
	a.declare(def)
	r := a.consume(def.Name, mq.ConsumerInfo{Exclusive: true})
	b.wantRefusal(def.Name, mq.ConsumerInfo{}, mq.AccessRefused)
	must(t, r.Cancel(t.Context()))
	b.consume(def.Name, mq.ConsumerInfo{})
	a.wantRefusal(def.Name, mq.ConsumerInfo{Exclusive: true}, mq.AccessRefused)
}

func testSingleActive(t *testing.T, def mq.QueueDefinition, a, b *conn) {
	def.Arguments = singleActive
	a.declare(def)
	first, second := b.consume(def.Name, mq.ConsumerInfo{Prefetch: 2}), a.consume(def.Name, mq.ConsumerInfo{})
	a.publish(def.Name, 1, 4)
	held := first.expect(1, 1, 2)
	must(t, first.Cancel(t.Context()))
	first.Settle(mq.Requeue, held...)
	second.expect(0, 1, 2, 3, 4)
}

func testDeletion(t *testing.T, def mq.QueueDefinition, a, b *conn) {
	def.AutoDelete = true
	a.declare(def)
	first, second := a.consume(def.Name, mq.ConsumerInfo{}), b.consume(def.Name, mq.ConsumerInfo{})
	must(t, first.Cancel(t.Context()))
	b.wantCounts(def.Name, 0, 0, 1)
	must(t, second.Cancel(t.Context()))
	if _, err := b.status(def.Name); mq.RefusalOf(err) != mq.NotFound {
		t.Fatalf("after the last consumer: %v", err)
	}
	a.declare(def)
	r := b.consume(def.Name, mq.ConsumerInfo{})
	_, err := a.b.DeleteQueue(t.Context(), mq.DeleteQueue{Name: def.Name})
	must(t, err)
	next(t, r.cancelled)
}

func testExpiry(t *testing.T, def mq.QueueDefinition, a, b *conn) {
	def.Arguments = mq.Table{"x-expires": int32(1000)}
	a.declare(def)
	r := b.consume(def.Name, mq.ConsumerInfo{})
	a.publish(def.Name, 1, 1)
	used := time.Now()
	must(t, r.Cancel(t.Context()))
	if a.awaitDeleted(def.Name); time.Since(used) < time.Second {
		t.Errorf("the queue expired after %s", time.Since(used))
	}
}

func testTimeout(t *testing.T, def mq.QueueDefinition, a, b *conn) {
	def.Arguments = mq.Table{"x-consumer-timeout": int32(50)}
	a.declare(def)
	a.publish(def.Name, 1, 1)
	r := b.consume(def.Name, mq.ConsumerInfo{})
	held := r.expect(1, 1)
	if reason := next(t, r.cancelled); !strings.HasPrefix(reason, mq.TimedOut) {
		t.Errorf("cancelled with %q", reason)
	}
	if r.Settle(mq.Ack, held...); r.Flush(t.Context()) == nil {
		t.Error("a late acknowledgement was reported as stored")
	}
	b.wantCounts(def.Name, 1, 0, 0)
}

func testZeroTTL(t *testing.T, def mq.QueueDefinition, a, b *conn) {
	def.Arguments = mq.Table{"x-message-ttl": int32(0)}
	a.declare(def)
	r := b.consume(def.Name, mq.ConsumerInfo{})
	a.publish(def.Name, 1, 5)
	r.expect(1, 1, 2, 3, 4, 5)
}

// Consumers that do not read hold no more than the broker's budget. Others still get small messages, and get large ones
// in order once there is room.
func TestStalledConsumers(t *testing.T) {
	c := start(t, 1)
	stalled, live, body := connect(t, c, 1), connect(t, c, 1), make([]byte, 1<<20)
	backlog, other := named("backlog"), named("other")
	live.declare(mq.QueueDefinition{Name: backlog, Durable: true})
	live.declare(mq.QueueDefinition{Name: other})
	live.publish(backlog, 1, 20, body...)
	var readers []*reader
	for range 20 {
		readers = append(readers, stalled.consume(backlog, mq.ConsumerInfo{}))
	}
	holdBudget := func() error {
		held := 0
		for _, r := range readers {
			held += len(r.inbox)
		}
		if held != 8 {
			return fmt.Errorf("they hold %d MiB", held)
		}
		return nil
	}
	c.Eventually("the stalled consumers hold 8 MiB", holdBudget)
	r := live.consume(other, mq.ConsumerInfo{})
	live.publish(other, 1, 2)
	live.publish(other, 3, 3, body...)
	live.publish(other, 4, 4)
	r.expect(1, 1, 2)
	must(t, holdBudget())
	stalled.Close()
	r.expect(1, 3, 4)
}
