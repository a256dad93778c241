package amqp

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

var errNotTransactional = preconditionFailed.errorf("channel is not transactional")

// transaction holds back a channel's publishes and settlements until the commit.
type transaction struct {
	publishes []incoming
	settled   []unacked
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
