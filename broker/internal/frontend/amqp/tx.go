package amqp

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

const (
	// destinationBytes is what an uncommitted message is charged for each of its queues.
	destinationBytes = 64
	// queueBytes is what a transaction is charged for the description of a queue, apart from its tables.
	queueBytes = 1024
)

var errNotTransactional = preconditionFailed.errorf("channel is not transactional")

// transaction holds back a channel's publishes and settlements until the commit.
type transaction struct {
	publishes []incoming
	settled   []unacked
	queues    map[*mq.Queue]bool // the descriptions that the routes of publishes refer to
}

// charge returns the memory that a route adds to the transaction. A route keeps the descriptions of its queues in
// memory even after they are changed or deleted, so each counts once.
func (tx *transaction) charge(route *mq.Route) int64 {
	if tx.queues == nil {
		tx.queues = map[*mq.Queue]bool{}
	}
	size := len(route.To) * destinationBytes
	for _, d := range route.To {
		if q := d.Queue; !tx.queues[q] {
			tx.queues[q] = true
			size += queueBytes + q.Arguments.Size() + q.Policies.Regular.Size() + q.Policies.Operator.Size()
		}
	}
	return int64(size)
}

func (ch *channel) selectTx(*mq.Reader) error {
	c := ch.conn
	if ch.confirms != nil {
		return preconditionFailed.errorf("cannot switch from confirm to tx mode")
	}
	err := c.awaitPublishes(c.ctx)
	if ch.tx == nil {
		c.locked(func() { ch.tx = &transaction{} })
	}
	return ch.reply(err, false, ch.method(txSelectOK))
}

// addToTx routes a message and keeps it for the commit. As in RabbitMQ, later changes of bindings do not affect it.
func (ch *channel) addToTx(in incoming) error {
	c := ch.conn
	in.route = new(mq.Route)
	_, err := invoke(c, mq.OpPublish, mq.Publishing.Publish,
		mq.Publish{VHost: c.vhost, Message: in.message, Mandatory: in.mandatory, Route: in.route, RouteOnly: true})
	routeBytes := ch.tx.charge(in.route)
	if err == nil {
		err = c.hold(routeBytes)
	}
	if err != nil {
		c.Release(in.held)
		return err
	}
	in.held += routeBytes
	c.locked(func() { ch.tx.publishes = append(ch.tx.publishes, in) })
	return nil
}

// commit is not atomic. It stores the publishes before the settlements, so a failure in between causes a redelivery
// and loses nothing.
func (ch *channel) commit(*mq.Reader) error {
	c := ch.conn
	if ch.tx == nil {
		return errNotTransactional
	}
	for _, in := range ch.tx.publishes {
		if err := ch.publish(in); err != nil {
			return err
		}
	}
	err := c.awaitPublishes(c.ctx)
	if err != nil {
		return err
	}
	if c.locked(func() { err = ch.unstored }); err != nil {
		return preconditionFailed.errorf("partial tx completion: %v", err)
	}
	ch.settle(ch.tx.settled)
	c.locked(func() { ch.tx.settled = nil })
	ch.discardTx()
	err = c.barrier()
	return ch.reply(cmp.Or(err, ch.unsettled), false, ch.method(txCommitOK))
}

func (ch *channel) rollback(*mq.Reader) error {
	if ch.tx == nil {
		return errNotTransactional
	}
	ch.discardTx()
	return ch.reply(nil, false, ch.method(txRollbackOK))
}

// discardTx drops the publishes. The settled deliveries become unacknowledged again.
func (ch *channel) discardTx() {
	for _, in := range ch.tx.publishes {
		ch.conn.Release(in.held)
	}
	ch.conn.locked(func() {
		ch.unacked.restore(ch.tx.settled)
		*ch.tx = transaction{}
	})
}
