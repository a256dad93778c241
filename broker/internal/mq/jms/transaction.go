package jms

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

const (
	// transactionsMax is the limit on the open transactions of a connection.
	transactionsMax = 2048
	// commitGrace lets a commit finish during a shutdown, so that the client learns its outcome.
	commitGrace = 3 * time.Second
	// messageOverhead is the memory of an empty message.
	messageOverhead = 512
	// copyBytes is the memory for each queue that a message of a transaction goes to.
	copyBytes = 48
	// transactionBytes is what an empty transaction is charged, with its ID in the front end.
	transactionBytes = 1 << 10
)

var errEnded = Errorf(Invalid, "the transaction has ended")

// Tx is a local transaction. Nothing of it is stored before the commit. Only the reader may call its methods.
type Tx struct {
	conn    *Conn
	sends   *mq.Transaction // nil when it has ended
	waiting []unrouted
	acks    []*Delivery
	held    int
	failure error // of the first send that failed
}

// unrouted is a message that the commit routes. A topic delivers to the subscriptions that exist then. The messages
// after the first one to a topic wait too, so that each queue gets them in order.
type unrouted struct {
	to      Destination
	options QueueOptions
	message *mq.Message
}

// Begin starts a transaction.
func (c *Conn) Begin() (*Tx, error) {
	if c.broker == nil {
		return nil, errNotOpen
	}
	if c.transactions >= transactionsMax {
		return nil, Errorf(LimitExceeded, "a connection may have %d open transactions", transactionsMax)
	}
	if err := c.Reserve(transactionBytes); err != nil {
		return nil, err
	}
	c.transactions++
	return &Tx{conn: c, sends: new(mq.Transaction)}, nil
}

func (t *Tx) add(sent *Message, m *mq.Message) error {
	if t.sends == nil {
		return errEnded
	}
	size := m.Size() + messageOverhead
	if err := t.conn.Hold(size); err != nil {
		return err
	}
	t.held += size
	u := unrouted{sent.Destination, sent.Options, m}
	if u.to.Kind != Topic && u.to.Kind != TempTopic && len(t.waiting) == 0 {
		return t.route(u)
	}
	if len(t.waiting) >= mq.MaxTransactionMessages {
		return Errorf(Invalid, "a transaction can publish at most %d messages", mq.MaxTransactionMessages)
	}
	if err := t.conn.checkSend(u.to, u.options); err != nil {
		return err
	}
	t.waiting = append(t.waiting, u)
	return nil
}

// checkSend reports early what would keep a message from being routed.
func (c *Conn) checkSend(to Destination, o QueueOptions) (err error) {
	switch {
	case to.Kind == Topic:
		err = c.require(onTopic(api.OpWrite, to.Name))
	case to.Kind == Queue && !strings.HasPrefix(to.Name, "amq."):
		err = c.require(onQueue(api.OpWrite, to.Name))
	}
	if err != nil {
		return err
	}
	return c.prepare(to, o)
}

func (t *Tx) route(u unrouted) error {
	queues, err := t.conn.publish(u.to, u.options, mq.Publish{Message: u.message, Transaction: t.sends})
	if err == nil && queues > 0 {
		err = t.conn.Hold(queues * copyBytes)
		t.Fail(err) // the message cannot be taken out again
	}
	if err == nil {
		t.held += queues * copyBytes
	}
	return err
}

func (t *Tx) routeWaiting() error {
	for _, u := range t.waiting {
		if err := t.route(u); err != nil && !Abandoned(err) {
			return err
		}
	}
	return nil
}

// Fail makes Commit roll back, because a message of the transaction was dropped.
func (t *Tx) Fail(cause error) { t.failure = cmp.Or(t.failure, cause) }

// Ack adds acknowledgements. The deliveries count against their consumer's prefetch limit until the commit.
func (t *Tx) Ack(deliveries ...*Delivery) {
	t.conn.mu.Lock()
	defer t.conn.mu.Unlock()
	for _, d := range deliveries {
		if t.sends != nil && d.state == unsettled {
			d.state, t.acks = enlisted, append(t.acks, d)
		}
	}
}

// Commit applies all sends and acknowledgements, or none. The code RolledBack says that it acted as Rollback. If the
// outcome is unknown, it aborts the connection.
func (t *Tx) Commit() error {
	if t.sends == nil {
		return errEnded
	}
	c := t.conn
	err := cmp.Or(t.failure, context.Cause(c.ctx))
	if err == nil {
		err = t.routeWaiting()
	}
	if err == nil && (len(t.sends.Messages()) > 0 || len(t.acks) > 0) {
		ctx, cancel := context.WithCancel(c.flushing)
		defer cancel()
		defer context.AfterFunc(c.ctx, func() { time.AfterFunc(commitGrace, cancel) })()
		_, err = ops.Invoke(ctx, c.broker, mq.OpCommitMessages, mq.Committing.CommitMessages,
			mq.Commit{Transaction: t.sends, Acks: byConsumer(slices.DeleteFunc(slices.Clone(t.acks), c.discarded))})
		if mq.RefusalOf(err) == mq.PreconditionFailed && len(t.acks) > 0 {
			// A client that redelivers by itself would offer the lost locks again and again.
			c.Abort(Errorf(Unavailable, "%v", err))
		}
	}
	switch {
	case err == nil:
		t.end(settled)
		return nil
	case errors.Is(err, mq.ErrOutcomeUnknown):
		t.end(settled)
		err = Errorf(Unavailable, "%v", err)
		c.Abort(err)
		return err
	}
	t.end(unsettled)
	return Errorf(RolledBack, "the transaction was rolled back: %v", err)
}

// Rollback drops the sends. The acknowledged deliveries are unsettled again, and stay with the client.
func (t *Tx) Rollback() { t.end(unsettled) }

func (t *Tx) end(state deliveryState) {
	if t.sends == nil {
		return
	}
	c := t.conn
	c.locked(func() {
		for _, d := range t.acks {
			d.setState(state)
		}
	})
	c.Release(t.held)
	c.Unreserve(transactionBytes)
	c.transactions--
	*t = Tx{conn: c}
}

// discarded reports whether a message has ended with its subscription, and so needs no acknowledgement.
func (c *Conn) discarded(d *Delivery) bool {
	_, open := c.consumers[d.consumer]
	return !open && d.consumer.private()
}
