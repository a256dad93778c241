package dispatch_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/client"
)

// Sessions move messages during a backup. After a restore, each message is in exactly one of the two queues.
func TestBackupKeepsTransactionsWhole(t *testing.T) {
	t.Parallel()
	const messages = 64
	store := objectstore.NewMemory(1)
	open := func(backup string) *conn {
		return connect(t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
			cfg.Seams.ObjectStore, cfg.RestoreFrom = store, backup
			cfg.Seams.Messaging = func(b *broker.Broker, ops mq.Operations) { operations.Store(b, ops) }
		}}), 1)
	}
	c := open("")
	queues := []mq.Name{c.durable("a", nil), c.durable("b", nil)}
	c.publish(queues[0], 1, messages)
	var sessions sync.WaitGroup
	moved, done := make(chan struct{}, 1), make(chan struct{})
	stop := sync.OnceFunc(func() { close(done); sessions.Wait() })
	defer stop()
	for i := range 16 {
		from := c.consume(queues[i%2], mq.ConsumerInfo{Prefetch: 1})
		sessions.Go(func() { c.move(from, queues[1-i%2], moved, done) })
	}
	for range messages {
		next(t, moved)
	}
	admin, err := client.New([]string{c.c.Broker(1).GRPCAddr()})
	must(t, err)
	defer admin.Close()
	backup, err := admin.Admin().CreateBackup(t.Context(), client.BackupOptions{})
	must(t, err)
	stop()
	c.c.Crash(1)

	c, seen := open(backup.ID), map[string]bool{}
	c.c.Eventually("all messages are consumed", func() error {
		for _, q := range queues {
			c.takeAll(q, seen)
			if s, err := c.status(q); err != nil || s.Down || s.Ready+s.Unacknowledged > 0 {
				return fmt.Errorf("status %+v, %v", s, err)
			}
		}
		return nil
	})
	if len(seen) != messages {
		t.Fatalf("%d of %d messages were restored", len(seen), messages)
	}
}

// move moves one message per transaction until done is closed.
func (c *conn) move(from *reader, to mq.Name, moved, done chan struct{}) {
	for {
		select {
		case <-done:
			return
		case d := <-from.inbox:
			from.Written(d.Size)
			m := &mq.Message{RoutingKey: to.Name, Properties: mq.Properties{MessageID: d.Message.MessageID}}
			tx := new(mq.Transaction)
			_, err := c.b.Publish(c.t.Context(), mq.Publish{VHost: to.VHost, Message: m, Transaction: tx})
			if err == nil {
				err = c.commit(tx, mq.Acks{Settler: from.Consumer, Tokens: []mq.Token{d.Token}})
			}
			if err != nil {
				c.t.Error(err)
			}
			wake.Up(moved)
		}
	}
}

// takeAll acknowledges the ready messages of a queue. None may have been seen before.
func (c *conn) takeAll(queue mq.Name, seen map[string]bool) {
	for {
		got, err := c.b.GetMessage(c.t.Context(), mq.GetMessage{Queue: queue, Owner: c.Owner()})
		if must(c.t, err); got.Message == nil {
			return
		}
		if seen[got.Message.MessageID] {
			c.t.Fatalf("message %s exists twice", got.Message.MessageID)
		}
		seen[got.Message.MessageID] = true
		got.Settler.Settle(mq.Ack, got.Token)
	}
}
