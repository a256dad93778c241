package amqp

import (
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// channelBytes is what a channel is charged, with the names that it remembers and its meter.
const channelBytes = 1<<10 + rate.MeterBytes

// channel is an open channel, or one that waits for the client's close-ok.
type channel struct {
	conn   *conn
	id     uint16
	closed atomic.Bool // set while conn.mu is held

	// These belong to the reader.
	incoming      incoming
	exchange, key string // of the last publish
	lastQueue     string // what an empty queue name stands for
	adjustment    adjustment
	replies       *consumer // of direct reply-to
	unsettled     error     // why a settlement had no effect

	published atomic.Uint64 // the sequence of the last publish
	meter     rate.Meter    // see mq.ChannelInfo.Rates

	// The reader changes these while it holds conn.mu, and reads them freely.
	consumers        map[string]*consumer
	consumerPrefetch int // for new consumers

	// These are guarded by conn.mu. Only the reader changes prefetch, tx and confirms, so it reads them freely.
	prefetch int // for all consumers together
	tx       *transaction
	confirms *confirms
	unstored error // why a message that gets no confirm was not stored
	lastTag  uint64
	unacked  ledger
}

func (ch *channel) handle(f frame, m method) error {
	r := &ch.conn.args
	if ch.closed.Load() {
		if m == channelClose || m == channelCloseOK {
			ch.remove(m == channelClose)
		}
		return nil
	}
	if want := ch.incoming.expects(); f.kind != want {
		names := [...]string{frameMethod: "method", frameHeader: "content header", frameBody: "content body"}
		return unexpectedFrame.errorf("expected %s frame, got %s frame instead", names[want], names[f.kind])
	}
	switch {
	case f.kind == frameHeader:
		return ch.receiveHeader(r)
	case f.kind == frameBody:
		return ch.receiveBody(f.payload)
	case m == basicPublish:
		return ch.beginPublish(r)
	case m == basicAck, m == basicNack, m == basicReject:
		return ch.acknowledge(m, r)
	case m == channelCloseOK, m == channelFlowOK, m == basicCancelOK:
		return nil
	case m == channelOpen:
		return channelError.errorf("second 'channel.open' seen")
	}
	return ch.request(m, r)
}

func (ch *channel) request(m method, r *mq.Reader) error {
	c := ch.conn
	request, known := requests[m]
	if !known {
		return commandInvalid.errorf("unexpected method %s", m)
	}
	defer func(began time.Time) { c.server.OnRequest(request.name, time.Since(began)) }(time.Now())
	c.broker.Busy()()
	if err := c.throttle(api.UsesTime); err != nil {
		return err
	}
	return request.handle(ch, r)
}

func (ch *channel) method(m method) encoder { return newMethod(ch.id, m) }

// reply answers a method, unless it has failed or the client wants no answer. It returns err.
func (ch *channel) reply(err error, noWait bool, e encoder) error {
	if err == nil && !noWait {
		ch.conn.send(e)
	}
	return err
}

func (ch *channel) flow(r *mq.Reader) error {
	if active := bits(r.Uint8()).has(0); !active {
		return notImplemented.errorf("active=false")
	}
	return ch.reply(nil, false, ch.method(channelFlowOK).bit(true))
}

// requestAccess answers a method of AMQP 0-8 that some clients still send.
func (ch *channel) requestAccess(*mq.Reader) error {
	return ch.reply(nil, false, ch.method(accessRequestOK).uint16(1))
}

func (ch *channel) close(*mq.Reader) error {
	c := ch.conn
	if err := c.awaitPublishes(c.ctx); err != nil {
		return err
	}
	if err := c.RunTasks(); err != nil { // a task reports a message that was not stored
		return err
	}
	if err := ch.release(); err != nil {
		return err
	}
	ch.remove(true)
	return nil
}

func (ch *channel) remove(answer bool) {
	ch.conn.locked(func() { delete(ch.conn.channels, ch.id) })
	ch.conn.registered.CloseChannel()
	ch.conn.registered.Unreserve(channelBytes)
	ch.conn.channelCount.Add(-1)
	if answer {
		ch.conn.send(ch.method(channelCloseOK))
	}
}

// fail closes the channel for a soft exception. It returns an error if the connection must be closed.
func (ch *channel) fail(e exception) error {
	if !e.soft || ch.closed.Load() {
		return e
	}
	if err := ch.release(); err != nil {
		return toException(err, e.cause)
	}
	ch.conn.send(e.encode(ch.id, channelClose))
	return nil
}

// failLater is fail for other goroutines than the reader. The caller holds conn.mu.
func (ch *channel) failLater(e exception) {
	ch.conn.Later(func() error {
		if ch.closed.Load() {
			return nil
		}
		return ch.fail(e)
	})
}

// release sends the channel's last confirms, cancels its consumers and requeues its messages.
func (ch *channel) release() error {
	c := ch.conn
	if err := c.awaitPublishes(c.ctx); err != nil {
		return err
	}
	c.locked(func() { ch.closed.Store(true) })
	c.Release(ch.incoming.held)
	ch.incoming = incoming{}
	if ch.tx != nil {
		ch.discardTx()
	}
	for _, k := range ch.consumers {
		// Without acknowledgements, a message is settled when it has been written, which a stalled client can delay.
		if !k.exclusive || k.noAck {
			continue
		}
		if err := k.handOver(); err != nil {
			return err
		}
	}
	for _, k := range ch.consumers {
		if err := k.cancel(); err != nil {
			return err
		}
	}
	ch.requeueAll(false)
	return c.barrier()
}
