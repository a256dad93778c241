package amqp

import (
	"cmp"
	"errors"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// methodOf points c.args at a frame's arguments. It returns 0 for a frame that is not a method.
func (c *conn) methodOf(f frame) method {
	if c.args = (mq.Reader{Rest: f.payload}); f.kind != frameMethod {
		return 0
	}
	return method(c.args.Uint32())
}

// dispatch handles a frame of an open connection. An error closes the connection.
func (c *conn) dispatch(f frame) (err error) {
	m, ch := c.methodOf(f), c.channels[f.channel]
	switch {
	case f.kind == frameHeartbeat && f.channel == 0:
	case f.kind == frameHeartbeat, f.channel == 0 && (f.kind == frameHeader || f.kind == frameBody):
		err = unexpectedFrame.errorf("frame of type %d on channel %d", f.kind, f.channel)
	case f.kind < frameMethod || f.kind > frameBody:
		err = frameError.errorf("unknown_frame: type %d", f.kind)
	case f.channel == 0:
		err = c.handle(m)
	case m != 0 && c.SessionOver():
		err = errSessionOver
	case ch == nil:
		err = c.openChannel(f.channel, m)
	default:
		err = ch.handle(f, m)
		m = cmp.Or(m, basicPublish)
	}
	if c.args.Rest = nil; c.args.Err != nil { // Rest would keep a large buffer alive
		err = malformed(c.args.Err)
	}
	switch {
	case err == nil || errors.Is(err, errClientClosed):
		return err
	case ch != nil:
		return ch.fail(toException(err, m))
	}
	return toException(err, m)
}

// handle carries out a method of channel 0.
func (c *conn) handle(m method) error {
	switch m {
	case connectionClose:
		if err := c.barrier(); err != nil {
			return err
		}
		return cmp.Or(c.RunTasks(), errClientClosed) // a task reports a message that was not stored
	case connectionUpdateSecret:
		return c.updateSecret(&c.args)
	case connectionBlocked, connectionUnblocked:
		return nil
	}
	return channelError.errorf("unexpected method %s on channel 0", m)
}

func (c *conn) openChannel(id uint16, m method) error {
	switch {
	case id > c.channelMax:
		return notAllowed.errorf("channel %d is above the negotiated channel_max (%d)", id, c.channelMax)
	case m == channelOpen:
		if err := c.registered.Reserve(channelBytes); err != nil {
			return resourceError.errorf("%v", err)
		}
		if err := c.registered.OpenChannel(c.ctx); err != nil {
			return notAllowed.errorf("%v", err)
		}
		c.locked(func() { c.channels[id] = &channel{conn: c, id: id, consumers: map[string]*consumer{}} })
		c.channelCount.Add(1)
		c.send(newMethod(id, channelOpenOK).long(""))
	case m == channelClose: // both sides closed the channel at the same time
		c.send(newMethod(id, channelCloseOK))
	case m != channelCloseOK:
		return channelError.errorf("expected 'channel.open'")
	}
	return nil
}
