package amqp

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// consumer is the mq.Receiver of one basic.consume.
type consumer struct {
	channel    *channel
	tag, queue string
	noAck      bool
	exclusive  bool

	prefetch, firstPrefetch int // now, and at basic.consume

	// These are guarded by conn.mu.
	source  mq.Consumer   // set once, when the client has been sent consume-ok
	waiting []mq.Delivery // for consume-ok, or for the channel's prefetch limit
	stopped bool
}

// Deliver implements mq.Receiver.
func (k *consumer) Deliver(from mq.Consumer, deliveries []mq.Delivery) {
	k.channel.conn.locked(func() {
		if k.stopped {
			return
		}
		if len(k.waiting) == 0 {
			deliveries = k.push(deliveries)
		}
		k.waiting, deliveries = append(k.waiting, deliveries...), nil
	})
	mq.GiveBack(from, deliveries)
}

// push moves deliveries to the outbox, and returns those that must wait. The caller holds conn.mu.
func (k *consumer) push(deliveries []mq.Delivery) []mq.Delivery {
	ch := k.channel
	if k.source == nil || ch.closed.Load() || ch.conn.sealed {
		return deliveries
	}
	for i, d := range deliveries {
		if !k.noAck && ch.prefetch > 0 && ch.unacked.pushed >= ch.prefetch {
			return deliveries[i:]
		}
		if ch.lastTag++; !k.noAck {
			ch.unacked.add(unacked{tag: ch.lastTag, token: d.Token, queue: k.queue, settler: k.source, pushed: true})
		}
		ch.conn.push(output{consumer: k, channel: ch.id, tag: ch.lastTag, Delivery: d})
	}
	return nil
}

// resume sends the deliveries that need not wait any longer. The caller holds conn.mu.
func (k *consumer) resume() {
	rest := k.push(k.waiting)
	clear(k.waiting[:len(k.waiting)-len(rest)])
	k.waiting = rest
}

// resume resumes all consumers, in random order so that none starves. The reader calls it, and holds conn.mu.
func (ch *channel) resume() {
	for _, k := range ch.consumers {
		k.resume()
	}
}

// Cancelled implements mq.Receiver.
func (k *consumer) Cancelled(reason string) {
	ch, c := k.channel, k.channel.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if strings.HasPrefix(reason, mq.TimedOut) {
		ch.failLater(preconditionFailed.errorf("%s", reason))
		return
	}
	c.Later(func() error {
		if ch.consumers[k.tag] != k {
			return nil
		}
		k.stop()
		return ch.reply(nil, !c.wantsCancel, ch.method(basicCancel).short(k.tag).bit(true))
	})
}

func (k *consumer) cancel() error {
	defer k.stop()
	return k.channel.conn.complete(k.source.Cancel)
}

// handOver ends an exclusive consumer whose channel closes. Its successor waits for the consumer's messages, so they
// are requeued before the channel turns to other queues, which may be unavailable. It does not wait for those of gets
// and of cancelled consumers, so these are requeued while the consumer still excludes it.
func (k *consumer) handOver() error {
	ch := k.channel
	ch.requeueIf(func(u unacked) bool { return u.queue == k.queue && u.settler != k.source })
	err := ch.conn.complete(k.source.CancelForClose)
	k.stop()
	ch.requeueIf(func(u unacked) bool { return u.settler == k.source })
	return err
}

// stop removes the consumer from its channel. The client can still settle what it has received.
func (k *consumer) stop() {
	ch := k.channel
	var waiting []mq.Delivery
	ch.conn.locked(func() {
		waiting, k.waiting, k.stopped = k.waiting, nil, true
		delete(ch.consumers, k.tag)
	})
	mq.GiveBack(k.source, waiting)
	if ch.conn.consumers--; ch.replies == k {
		ch.replies = nil
	}
}

// limit is the number of unsettled messages that the broker may deliver, or 0.
func (k *consumer) limit() int {
	switch shared := k.channel.prefetch; {
	case k.noAck:
		return 0
	case shared > 0 && k.prefetch > 0:
		return min(shared, k.prefetch)
	default:
		return max(shared, k.prefetch)
	}
}
