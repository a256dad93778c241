package dispatch_test

import (
	"errors"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/dispatch"
)

// consumeBehind starts a consumer, and waits until a part keeps it waiting. closing must be at the broker of that
// part's home. The result returns the new consumer once it is admitted.
func (c *conn) consumeBehind(closing *reader, q mq.Name, part int32, info mq.ConsumerInfo) func() *reader {
	c.t.Helper()
	var successor *reader
	admitted := make(chan error, 1)
	go func() {
		var err error
		successor, err = c.tryConsume(q, info)
		admitted <- err
	}()
	c.c.Eventually("the successor waits", func() error {
		if dispatch.HasJoiner(closing.Consumer, part) {
			return nil
		}
		return errors.New("the part has no waiting consumer")
	})
	return func() *reader {
		must(c.t, next(c.t, admitted))
		return successor
	}
}

func TestSuccessorOfAnExclusiveConsumer(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	exclusive := mq.ConsumerInfo{Exclusive: true, Prefetch: 2}
	for name, test := range map[string]struct{ durable, exclusive bool }{
		"volatile": {false, true}, "durable": {true, true}, "shared": {true, false},
	} {
		t.Run(name, func(t *testing.T) {
			a, b, q := connect(t, c, 1), connect(t, c, 1), named(name)
			a.declare(mq.QueueDefinition{Name: q, Durable: test.durable})
			a.publish(q, 1, 4)
			first := a.consume(q, exclusive)
			held := first.expect(1, 1, 2)
			must(t, first.CancelForClose(t.Context()))
			successor := b.consumeBehind(first, q, 0, mq.ConsumerInfo{Exclusive: test.exclusive})
			first.Settle(mq.Requeue, held...)
			successor().expect(0, 1, 2, 3, 4)
		})
	}
	t.Run("partitioned", func(t *testing.T) {
		c.CreateTopic("partitioned", parts, 1, "queue", "true", "queue.backoff.ms", "0")
		a, b, q := connect(t, c, 1), connect(t, c, 1), named("partitioned")
		a.spread(q, 1, 2)
		first := a.consume(q, exclusive)
		held := first.expect(1, 1)
		must(t, first.CancelForClose(t.Context()))
		a.spread(q, 4, 5) // to partition 1, behind message 1
		successor := b.consumeBehind(first, q, 1, exclusive)
		first.Settle(mq.Requeue, held...)
		successor().expect(0, 1, 4)
	})
	// After a mere cancellation, a client may work on its messages for as long as it needs.
	t.Run("cancelled", func(t *testing.T) {
		a, b, q := connect(t, c, 1), connect(t, c, 1), named("cancelled")
		a.declare(mq.QueueDefinition{Name: q, Durable: true})
		a.publish(q, 1, 4)
		first := a.consume(q, exclusive)
		first.expect(1, 1, 2)
		must(t, first.Cancel(t.Context()))
		b.consume(q, exclusive).expect(1, 3, 4)
	})
}
