package amqp

import (
	"cmp"
	"maps"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// incoming is a message from its basic.publish until it is passed to the broker.
type incoming struct {
	message   *mq.Message
	mandatory bool
	route     *mq.Route // only in a transaction
	bodySize  int
	held      int64 // see conn.hold; 0 until the content header has arrived
}

// expects returns the type of the channel's next frame.
func (in *incoming) expects() byte {
	switch {
	case in.message == nil:
		return frameMethod
	case in.held == 0:
		return frameHeader
	}
	return frameBody
}

func (ch *channel) beginPublish(r *mq.Reader) error {
	_, ch.exchange, ch.key = r.Uint16(), r.ShortLike(ch.exchange), r.ShortLike(ch.key)
	flags := bits(r.Uint8())
	if flags.has(1) {
		return notImplemented.errorf("immediate=true")
	}
	ch.incoming = incoming{message: &mq.Message{Exchange: ch.exchange, RoutingKey: ch.key}, mandatory: flags.has(0)}
	return ch.conn.throttle(api.UsesProduce)
}

func (ch *channel) receiveHeader(r *mq.Reader) error {
	c, m := ch.conn, ch.incoming.message
	class, _, size := r.Uint16(), r.Uint16(), r.Uint64()
	switch m.Properties = r.Properties(); {
	case r.Err != nil:
		return r.Err
	case class != basicPublish.class():
		return unexpectedFrame.errorf("expected content header for class 60, got one for class %d instead", class)
	case size > uint64(c.server.maxBody):
		return preconditionFailed.errorf("message size %d is larger than configured max size %d", size, c.server.maxBody)
	}
	if err := cmp.Or(c.checkProperties(&m.Properties), ch.resolveReplyTo(m)); err != nil {
		return err
	}
	held := int64(size) + int64(m.Size()) + messageOverhead
	if err := c.hold(held); err != nil {
		return err
	}
	ch.incoming.bodySize, ch.incoming.held, m.Body = int(size), held, []byte{} // a nil body would be a tombstone
	return ch.receiveBody(nil)
}

func (c *conn) checkProperties(p *mq.Properties) error {
	if p.Present&mq.HasUserID != 0 && p.UserID != c.user && !c.mayImpersonate() {
		c.server.ReportForgedUser(c.Caller(c.info.ID), p.UserID)
		return preconditionFailed.errorf("user_id property set to '%s' but authenticated user was '%s'", p.UserID, c.user)
	}
	if p.Present&mq.HasExpiration != 0 && !mq.ValidExpiration(p.Expiration) {
		return preconditionFailed.errorf("invalid expiration '%s': it must be milliseconds, from 0 to 10 years",
			p.Expiration)
	}
	if len(p.Expiration) > 1 && p.Expiration[0] < '1' { // RabbitMQ drops a sign and leading zeros
		ms, _ := strconv.ParseInt(p.Expiration, 10, 64)
		p.Expiration = strconv.FormatInt(ms, 10)
	}
	for _, name := range [...]string{"CC", "BCC"} {
		value, set := p.Headers[name]
		if _, isArray := value.([]any); set && !isArray {
			return preconditionFailed.errorf("invalid message: the header %s must be an array", name)
		}
	}
	return nil
}

func (ch *channel) receiveBody(part []byte) error {
	in := ch.incoming
	m := in.message
	size := len(m.Body) + len(part)
	if size > in.bodySize {
		return frameError.errorf("the body is longer than the %d bytes that its header declares", in.bodySize)
	}
	if len(m.Body) > 0 && size > cap(m.Body) { // memory follows what has arrived, not what was declared
		m.Body = append(make([]byte, 0, min(4*size, in.bodySize)), m.Body...)
	}
	if m.Body = append(m.Body, part...); size < in.bodySize {
		return nil
	}
	ch.meter.Add(rate.Published, 1)
	if ch.incoming = (incoming{}); ch.tx != nil {
		return ch.addToTx(in)
	}
	defer ch.conn.Release(in.held)
	return ch.publish(in)
}

func (ch *channel) publish(in incoming) error {
	c, m := ch.conn, in.message
	sequence := ch.published.Add(1)
	c.unstored.Add(1)
	var queues int
	err := server.Retry(c.ctx, func() (err error) {
		queues, err = ops.Invoke(c.ctx, c.broker, mq.OpPublish, mq.Publishing.Publish,
			mq.Publish{VHost: c.vhost, Message: m, Mandatory: in.mandatory, Publisher: ch, Sequence: sequence,
				Holder: &c.holder, Confirm: ch.confirms != nil, Route: in.route})
		return err
	})
	switch {
	case err == nil && queues > 0:
		return nil
	case err == nil && in.mandatory:
		ch.meter.Add(rate.Returned, 1)
		returned := ch.method(basicReturn).uint16(noRoute.number).short(noRoute.name).short(m.Exchange).short(m.RoutingKey)
		c.sendContent(returned, ch.id, mq.Delivery{Message: withoutBCC(m), Size: int(in.held)})
	case err == nil:
		ch.meter.Add(rate.Dropped, 1)
	case mq.RefusalOf(err) != mq.Full && !api.CodeOf(err).Retriable():
		c.unstored.Add(-1)
		return err
	}
	ch.Stored(sequence, err)
	return c.awaitWriter(int64(c.BacklogLimit())) // a large returned message keeps its reservation until it is written
}

func withoutBCC(m *mq.Message) *mq.Message {
	out := *m
	out.Headers = maps.Clone(m.Headers)
	delete(out.Headers, "BCC")
	return &out
}

// Stored implements mq.Publisher. Without confirms or a transaction, only closing the channel can tell the client that
// a message is lost. A queue that is full or was deleted drops such a message silently.
func (ch *channel) Stored(sequence uint64, err error) {
	c := ch.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case ch.confirms != nil:
		ch.confirm(outcome{sequence, err == nil})
	case err == nil || ch.unstored != nil:
	case ch.tx != nil:
		ch.unstored = err
	case mq.RefusalOf(err) != mq.Full && mq.RefusalOf(err) != mq.NotFound:
		ch.unstored = err
		ch.failLater(toException(err, basicPublish))
	}
	if c.unstored.Add(-1) == 0 {
		c.Progress()
	}
}

// Blocked implements mq.Publisher.
func (ch *channel) Blocked(reason string) { ch.conn.ReportBlocked(reason) }
