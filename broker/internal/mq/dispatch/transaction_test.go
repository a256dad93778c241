package dispatch_test

import (
	"errors"
	"strconv"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

func (c *conn) durable(name string, arguments mq.Table) mq.Name {
	c.t.Helper()
	c.declare(mq.QueueDefinition{Name: named(name), Durable: true, Arguments: arguments})
	return named(name)
}

// post publishes without waiting. tx may be nil.
func (c *conn) post(tx *mq.Transaction, queue mq.Name, id int, body ...byte) *mq.Transaction {
	c.t.Helper()
	m := &mq.Message{RoutingKey: queue.Name, Body: body, Properties: mq.Properties{MessageID: strconv.Itoa(id)}}
	_, err := c.b.Publish(c.t.Context(), mq.Publish{VHost: queue.VHost, Message: m, Transaction: tx})
	must(c.t, err)
	return tx
}

func (c *conn) commit(tx *mq.Transaction, acks ...mq.Acks) error {
	_, err := c.b.(mq.Committing).CommitMessages(c.t.Context(), mq.Commit{Transaction: tx, Acks: acks})
	return err
}

func (r *reader) acks(ids ...int) mq.Acks {
	r.t.Helper()
	return mq.Acks{Settler: r.Consumer, Tokens: r.expect(0, ids...)}
}

func wantRollback(t *testing.T, err error, why mq.Refusal) {
	t.Helper()
	if mq.RefusalOf(err) != why || errors.Is(err, mq.ErrOutcomeUnknown) {
		t.Fatalf("got %v, want a rollback with %v", err, why)
	}
}

func TestTransactions(t *testing.T) {
	t.Parallel()
	cluster := start(t, 3)
	t.Run("all parts, in order", func(t *testing.T) {
		c, other, temporary := connect(t, cluster, 1), connect(t, cluster, 2), named("temporary")
		in, out := c.durable("in", nil), c.durable("out", nil)
		other.declare(mq.QueueDefinition{Name: temporary, Exclusive: true})
		c.publish(in, 1, 3)
		source, large := c.consume(in, mq.ConsumerInfo{Prefetch: 2}), make([]byte, 400<<10)
		tx := c.post(c.post(c.post(new(mq.Transaction), out, 3, large...), out, 4, large...), temporary, 9)
		c.post(c.post(nil, out, 1, large...), out, 2)
		must(t, c.commit(c.post(tx, in, 4), source.acks(1, 2)))
		c.post(c.post(nil, out, 5, large...), out, 6)
		must(t, c.commit(c.post(new(mq.Transaction), out, 7)))
		other.consume(out, mq.ConsumerInfo{}).expect(1, 1, 2, 3, 4, 5, 6, 7)
		other.consume(temporary, mq.ConsumerInfo{}).expect(1, 9)
		must(t, c.commit(nil, source.acks(3), source.acks(4)))
		c.Close()
		other.wantCounts(in, 0, 0, 0)
	})
	t.Run("rollback", func(t *testing.T) {
		c := connect(t, cluster, 2)
		in, out := c.durable("in2", nil), c.durable("out2", nil)
		short := c.durable("short", mq.Table{"x-max-length": int32(1), "x-overflow": "reject-publish"})
		tooMany := func() *mq.Transaction { return c.post(c.post(new(mq.Transaction), short, 1), short, 2) }
		c.publish(in, 1, 2)
		source := c.consume(in, mq.ConsumerInfo{})
		first, second := source.acks(1), source.acks(2)
		wantRollback(t, c.commit(tooMany()), mq.Full)
		wantRollback(t, c.commit(c.post(tooMany(), out, 1), first), mq.Full)
		source.Settle(mq.Requeue, second.Tokens...)
		wantRollback(t, c.commit(c.post(new(mq.Transaction), out, 2), first, second), mq.PreconditionFailed)
		must(t, c.commit(c.post(new(mq.Transaction), out, 3), first, source.acks(2)))
		c.consume(out, mq.ConsumerInfo{}).expect(1, 3)
		c.wantCounts(short, 0, 0, 0)
	})
	t.Run("deleted queue", func(t *testing.T) {
		c := connect(t, cluster, 3)
		gone, kept := c.durable("gone", nil), c.durable("kept", nil)
		tx := c.post(c.post(new(mq.Transaction), gone, 1), kept, 1)
		_, err := c.b.DeleteQueue(t.Context(), mq.DeleteQueue{Name: gone})
		must(t, err)
		must(t, c.commit(tx))
		c.consume(kept, mq.ConsumerInfo{}).expect(1, 1)
	})
	t.Run("limit", func(t *testing.T) {
		c, tx, body := connect(t, cluster, 1), new(mq.Transaction), make([]byte, mq.MaxTransactionBytes/4)
		q := c.durable("kept", nil)
		c.post(c.post(c.post(tx, q, 1, body...), q, 2, body...), q, 3, body...)
		_, err := c.b.Publish(t.Context(),
			mq.Publish{VHost: q.VHost, Message: &mq.Message{RoutingKey: q.Name, Body: body}, Transaction: tx})
		wantRollback(t, err, mq.PreconditionFailed)
	})
	t.Run("leader change", func(t *testing.T) {
		in := connect(t, cluster, 1).durable("in3", nil)
		leader, rest := others(cluster, in)
		c := connect(t, cluster, rest[0])
		out := c.durable("out3", nil)
		c.publish(in, 1, 2)
		source := c.consume(in, mq.ConsumerInfo{Prefetch: 1})
		held := source.acks(1)
		cluster.Crash(leader)
		must(t, c.commit(c.post(new(mq.Transaction), out, 1), held))
		must(t, c.commit(c.post(new(mq.Transaction), out, 2), source.acks(2)))
		must(t, source.Flush(t.Context()))
		c.consume(out, mq.ConsumerInfo{}).expect(1, 1, 2)
	})
}

// BenchmarkCommit measures the latency of one session on three brokers.
func BenchmarkCommit(b *testing.B) {
	cluster := start(b, 3)
	for _, name := range []string{"confirm", "send", "ack", "both"} {
		b.Run(name, func(b *testing.B) {
			c := connect(b, cluster, 1)
			defer c.Close()
			in, out := c.durable(name+strconv.Itoa(b.N), nil), c.durable("out", nil)
			c.publish(in, 1, b.N)
			source := c.consume(in, mq.ConsumerInfo{Prefetch: 100})
			b.ResetTimer()
			for id := 1; id <= b.N; id++ {
				switch name {
				case "confirm":
					c.publish(out, id, id)
				case "send":
					must(b, c.commit(c.post(new(mq.Transaction), out, id)))
				case "ack":
					must(b, c.commit(nil, source.acks(id)))
				default:
					must(b, c.commit(c.post(new(mq.Transaction), out, id), source.acks(id)))
				}
			}
		})
	}
}
