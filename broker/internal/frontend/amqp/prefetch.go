package amqp

import (
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// adjustAfter is how long a basic.qos waits for a basic.consume, before it applies to the running consumers.
const adjustAfter = time.Second

// celeryLibrary is the product name of the only client whose basic.qos can reach running consumers without the global
// flag. Celery adds one to its limit for each scheduled task that it holds, but sets that flag only for a server whose
// product name is RabbitMQ.
const celeryLibrary = "py-amqp"

// adjustment tells Celery from the other applications of celeryLibrary. Those mean the consumers that they start next,
// as in RabbitMQ. Celery sends no basic.consume after its basic.qos.
type adjustment struct {
	timer  *time.Timer // set by the first basic.qos since the last basic.consume
	active bool        // the timer has expired, so each further basic.qos applies at once
}

func (a *adjustment) reset() {
	if a.timer != nil {
		a.timer.Stop()
	}
	*a = adjustment{}
}

func (ch *channel) qos(r *mq.Reader) error {
	size, count, global := r.Uint32(), int(r.Uint16()), bits(r.Uint8()).has(0)
	if r.Err != nil {
		return r.Err
	}
	if size != 0 {
		return notImplemented.errorf("prefetch_size!=0 (%d)", size)
	}
	ch.conn.send(ch.method(basicQosOK))
	if global {
		ch.setChannelPrefetch(count)
		return nil
	}
	ch.conn.locked(func() { ch.consumerPrefetch = count })
	if ch.conn.info.Software != celeryLibrary {
		return nil
	}
	if ch.adjustment.active {
		ch.adjustConsumers()
	} else if ch.adjustment.timer == nil && len(ch.consumers) > 0 {
		ch.scheduleAdjustment()
	}
	return nil
}

func (ch *channel) setChannelPrefetch(count int) {
	ch.conn.locked(func() {
		ch.prefetch = count
		ch.resume()
	})
	for _, k := range ch.consumers {
		k.source.SetPrefetch(k.limit())
	}
}

func (ch *channel) scheduleAdjustment() {
	var timer *time.Timer
	adjust := func() error {
		if ch.adjustment.timer == timer {
			ch.adjustment.active = true
			ch.adjustConsumers()
		}
		return nil
	}
	timer = time.AfterFunc(adjustAfter, func() { ch.conn.Later(adjust) })
	ch.adjustment.timer = timer
}

// adjustConsumers gives no consumer less than it began with, so that none waits here that RabbitMQ would serve.
func (ch *channel) adjustConsumers() {
	for _, k := range ch.consumers {
		k.prefetch = max(k.firstPrefetch, ch.consumerPrefetch)
		if k.firstPrefetch == 0 || ch.consumerPrefetch == 0 { // no limit
			k.prefetch = 0
		}
		k.source.SetPrefetch(k.limit())
	}
}
