package amqp

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// With direct reply-to, a client consumes from the pseudo-queue mq.ReplyTo and names it in its requests. Behind it is
// an exclusive queue with a generated name, which is deleted with its consumer.

func (ch *channel) declareReplyQueue(noAck bool) (mq.Name, error) {
	switch {
	case ch.replies != nil:
		return mq.Name{}, preconditionFailed.errorf("reply consumer already set")
	case !noAck:
		return mq.Name{}, preconditionFailed.errorf("reply consumer cannot acknowledge")
	}
	if err := ch.conn.barrier(); err != nil {
		return mq.Name{}, err
	}
	status, err := invoke(ch.conn, mq.OpDeclareQueue, mq.Topology.DeclareQueue, mq.DeclareQueue{Owner: ch.conn.owner,
		QueueDefinition: mq.QueueDefinition{Name: ch.name(mq.ReplyTo), Exclusive: true, AutoDelete: true}})
	return status.Name, err
}

func (ch *channel) resolveReplyTo(m *mq.Message) error {
	if m.ReplyTo != mq.ReplyTo {
		return nil
	}
	if ch.replies == nil {
		return preconditionFailed.errorf("fast reply consumer does not exist")
	}
	m.ReplyTo = ch.replies.queue
	return nil
}

func isReplyQueue(name string) bool {
	return name == mq.ReplyTo || strings.HasPrefix(name, mq.ReplyTo+".")
}

// checkReplyQueue answers queue.declare. Requesters use it to detect the feature, and responders to find out whether
// the requester is still there.
func (ch *channel) checkReplyQueue(name mq.Name, noWait bool) (err error) {
	if name.Name != mq.ReplyTo {
		_, err = invoke(ch.conn, mq.OpDeclareQueue, mq.Topology.DeclareQueue,
			mq.DeclareQueue{QueueDefinition: mq.QueueDefinition{Name: name}, Passive: true, Owner: ch.conn.owner})
	}
	return ch.reply(err, noWait, ch.method(queueDeclareOK).short(name.Name).count(0).count(1))
}
