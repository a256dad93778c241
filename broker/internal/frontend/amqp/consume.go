package amqp

import (
	"cmp"
	"crypto/rand"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// consumersMax is the limit on the consumers of a connection.
const consumersMax = 10_000

func (ch *channel) consume(r *mq.Reader) error {
	c := ch.conn
	_, queue, tag, flags, arguments := r.Uint16(), r.Short(), r.Short(), bits(r.Uint8()), r.Table()
	noAck, exclusive, noWait := flags.has(1), flags.has(2), flags.has(3)
	priority, err := consumerPriority(arguments)
	switch {
	case r.Err != nil || err != nil:
		return cmp.Or(r.Err, err)
	case ch.consumers[tag] != nil:
		return notAllowed.errorf("attempt to reuse consumer tag '%s'", tag)
	case c.consumers >= consumersMax:
		return notAllowed.errorf("reached maximum (%d) of consumers per connection", consumersMax)
	case tag == "":
		tag = "amq.ctag-" + rand.Text()
	}
	normalizeStreamArguments(arguments)
	stream, err := mq.ParseStreamOptions(arguments)
	if err != nil {
		return err
	}
	stream.NoPrefetch = ch.consumerPrefetch == 0
	var name mq.Name
	if queue == mq.ReplyTo {
		name, err = ch.declareReplyQueue(noAck)
	} else {
		name, err = ch.currentQueue(r, queue)
	}
	if err != nil {
		return err
	}
	ch.adjustment.reset()
	k := &consumer{channel: ch, tag: tag, queue: name.Name, noAck: noAck, prefetch: ch.consumerPrefetch,
		firstPrefetch: ch.consumerPrefetch, exclusive: exclusive}
	source, err := invoke(c, mq.OpConsume, mq.Consuming.Consume, mq.Consume{Queue: name, Receiver: k, Stream: stream,
		Reserve: c.OutputReserver(),
		ConsumerInfo: mq.ConsumerInfo{
			Owner: c.owner, Channel: ch.id, Tag: tag, Priority: priority, Prefetch: k.limit(), NoAck: noAck,
			Exclusive: exclusive,
		}})
	if ch.reply(err, noWait, ch.method(basicConsumeOK).short(tag)) != nil {
		return err
	}
	if c.consumers++; queue == mq.ReplyTo {
		ch.replies = k
	}
	c.locked(func() {
		ch.consumers[tag] = k
		k.source = source
		k.resume()
	})
	return nil
}

// normalizeStreamArguments accepts the types that RabbitMQ does. It reads an offset in bytes as text, and ignores
// filter values that are not strings.
func normalizeStreamArguments(arguments mq.Table) {
	if offset, ok := arguments[mq.StreamOffsetHeader].([]byte); ok {
		arguments[mq.StreamOffsetHeader] = string(offset)
	}
	switch filter := arguments[mq.StreamFilterArgument].(type) {
	case string:
	case []any:
		arguments[mq.StreamFilterArgument] = slices.DeleteFunc(filter, func(value any) bool {
			_, isText := value.(string)
			return !isText
		})
	default:
		delete(arguments, mq.StreamFilterArgument)
	}
}

// consumerPriority reads x-priority from the arguments of basic.consume.
func consumerPriority(arguments mq.Table) (int32, error) {
	value, set := arguments["x-priority"]
	priority, ok := mq.Integer(value)
	if set && !ok {
		return 0, preconditionFailed.errorf("invalid arg 'x-priority': it must be an integer")
	}
	return int32(min(max(priority, math.MinInt32), math.MaxInt32)), nil
}

func (ch *channel) cancel(r *mq.Reader) error {
	tag, noWait := r.Short(), bits(r.Uint8()).has(0)
	err := r.Err
	if k := ch.consumers[tag]; k != nil && err == nil {
		err = k.cancel()
	}
	return ch.reply(err, noWait, ch.method(basicCancelOK).short(tag))
}
