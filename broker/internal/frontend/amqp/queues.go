package amqp

import (
	"cmp"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

var lineBreaks = strings.NewReplacer("\n", "", "\r", "")

// name qualifies the name of a queue or an exchange. RabbitMQ removes line breaks from names.
func (ch *channel) name(s string) mq.Name {
	return mq.Name{VHost: ch.conn.vhost, Name: lineBreaks.Replace(s)}
}

// queueName resolves a method's queue argument, once all arguments have been read from r.
func (ch *channel) queueName(r *mq.Reader, queue string) (mq.Name, error) {
	if queue = cmp.Or(queue, ch.lastQueue); queue == "" {
		return mq.Name{}, notFound.errorf("no previously declared queue")
	}
	return ch.name(queue), r.Err
}

// currentQueue is queueName for a method that depends on the queue's messages.
func (ch *channel) currentQueue(r *mq.Reader, queue string) (mq.Name, error) {
	name, err := ch.queueName(r, queue)
	if err != nil {
		return name, err
	}
	return name, ch.conn.barrier()
}

func (ch *channel) declareQueue(r *mq.Reader) (err error) {
	_, name, flags, arguments := r.Uint16(), ch.name(r.Short()), bits(r.Uint8()), r.Table()
	passive, noWait := flags.has(0), flags.has(4)
	switch {
	case r.Err != nil:
		return r.Err
	case isReplyQueue(name.Name):
		return ch.checkReplyQueue(name, noWait)
	case passive && name.Name == "":
		return notFound.errorf("no queue '' in vhost '%s'", name.VHost)
	case name.Name != "":
		if name, err = ch.currentQueue(r, name.Name); err != nil {
			return err
		}
	}
	status, err := invoke(ch.conn, mq.OpDeclareQueue, mq.Topology.DeclareQueue, mq.DeclareQueue{
		Passive: passive, Owner: ch.conn.owner, QueueDefinition: mq.QueueDefinition{
			Name: name, Durable: flags.has(1), Exclusive: flags.has(2), AutoDelete: flags.has(3), Arguments: arguments,
		}})
	ch.lastQueue = status.Name.Name
	return ch.reply(err, noWait,
		ch.method(queueDeclareOK).short(ch.lastQueue).count(status.Ready).count(int64(status.ConsumerCount)))
}

func (ch *channel) purgeQueue(r *mq.Reader) error {
	_, queue, noWait := r.Uint16(), r.Short(), bits(r.Uint8()).has(0)
	name, err := ch.currentQueue(r, queue)
	if err != nil {
		return err
	}
	purged, err := invoke(ch.conn, mq.OpPurgeReady, mq.Consuming.PurgeReady,
		mq.PurgeReady{Queue: name, Owner: ch.conn.owner})
	return ch.reply(err, noWait, ch.method(queuePurgeOK).count(purged))
}

func (ch *channel) deleteQueue(r *mq.Reader) error {
	_, queue, flags := r.Uint16(), r.Short(), bits(r.Uint8())
	name, err := ch.currentQueue(r, queue)
	if err != nil {
		return err
	}
	deleted, err := invoke(ch.conn, mq.OpDeleteQueue, mq.Topology.DeleteQueue,
		mq.DeleteQueue{Name: name, IfUnused: flags.has(0), IfEmpty: flags.has(1), Owner: ch.conn.owner})
	return ch.reply(err, flags.has(2), ch.method(queueDeleteOK).count(deleted))
}
