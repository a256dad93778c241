package amqp10

import "github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"

// window is the session window that the broker announces, in frames. Link credit and the memory budget limit a client
// long before it does.
const window uint32 = 1 << 30

// The values of the field role.
const roleSender, roleReceiver = false, true

// session is an AMQP session.
type session struct {
	*conn
	channel uint16
	handles map[uint32]link // belongs to the reader

	// mu guards these. Only the reader changes ended.
	ended        bool   // the broker has sent end
	nextIncoming uint32 // transfer ID
	announced    uint32 // nextIncoming in the last flow
	nextOutgoing uint32 // transfer ID
	clientWindow uint32
	nextDelivery uint32
	waiting      []*outgoing          // for the client's window, in order
	unsettled    map[uint32]*outgoing // by delivery ID
	accepted     idRange              // stored messages that the client has not been told of
}

func (c *conn) begin(f *codec.Frame) error {
	s := &session{conn: c, channel: f.Channel, handles: map[uint32]link{}, unsettled: map[uint32]*outgoing{}}
	reply := !f.Next().IsNull()
	s.nextIncoming, s.clientWindow = f.Required().Uint(0), f.Required().Uint(0)
	switch {
	case f.Err != nil:
		return malformed("begin", f.Err)
	case reply:
		return illegalState.errorf("begin names a remote channel, but the broker has begun no session")
	case f.Channel >= sessionsMax:
		return framingError.errorf("channel %d is above channel-max (%d)", f.Channel, sessionsMax-1)
	}
	if err := c.model.Reserve(sessionBytes); err != nil {
		return err
	}
	c.sessions[s.channel], s.announced = s, s.nextIncoming
	c.locked(func() { s.send(codec.Begin, s.channel, uint32(0), window, window) })
	return nil
}

// send writes a frame after the outcomes that are due. The caller holds mu.
func (s *session) send(d codec.Descriptor, fields ...any) {
	if s.reportAccepted(); !s.ended {
		s.write(s.channel, nil, d, fields...)
	}
}

// handle carries out a frame. An error closes the connection.
func (s *session) handle(f *codec.Frame) error {
	if f.Kind == codec.End {
		delete(s.sessions, s.channel)
		s.model.Unreserve(sessionBytes)
	}
	if s.ended {
		return nil
	}
	switch f.Kind {
	case codec.Transfer:
		return s.transfer(f)
	case codec.Disposition:
		return s.disposition(f)
	case codec.Flow:
		return s.flow(f)
	case codec.Attach:
		return s.attach(f)
	case codec.Detach:
		return s.detach(f)
	case codec.End:
		return s.end(nil)
	}
	return illegalState.errorf("unexpected performative %#x on channel %d", f.Kind, s.channel)
}

// end answers the client's end, or with a cause ends the session from the broker's side.
func (s *session) end(cause error) error {
	s.releaseLinks(cause == nil)
	if err := s.barrier(); err != nil {
		return err
	}
	s.locked(func() {
		s.send(codec.End, encodeError(cause))
		s.ended = true
	})
	return nil
}

func (s *session) releaseLinks(orderly bool) {
	// Consumers stop first. Otherwise they would receive what the other links requeue.
	for _, l := range s.handles {
		if k, ok := l.(*consumer); ok {
			k.stop()
		}
	}
	for _, l := range s.handles {
		l.release(orderly)
		s.model.Unreserve(l.base().bytes)
	}
	s.links -= len(s.handles)
	clear(s.handles)
}

func (s *session) unattached(handle uint32) error {
	return s.end(unattachedHandle.errorf("handle %d is not attached", handle))
}

// linkFlow is the part of a flow that concerns a link.
type linkFlow struct {
	count, credit       uint32
	hasCount, hasCredit bool
	drain, echo         bool
}

func (s *session) flow(f *codec.Frame) error {
	seen, size := f.Uint(0), f.Required().Uint(0)
	forLink, handle := f.Skip(2).Present(), f.Uint(0)
	var lf linkFlow
	lf.hasCount, lf.count, lf.hasCredit, lf.credit = f.Present(), f.Uint(0), f.Present(), f.Uint(0)
	lf.drain, lf.echo = f.Skip(1).Bool(), f.Bool()
	l := s.handles[handle]
	switch {
	case f.Err != nil:
		return malformed("flow", f.Err)
	case forLink && l == nil:
		return s.unattached(handle)
	case forLink && !f.Next().Lookup("txn-id").IsNull():
		return s.fail(l, notImplemented.errorf("transactional acquisition is not supported"))
	}
	if k, ok := l.(*consumer); ok && forLink && k.source == nil {
		if err := k.subscribe(); err != nil {
			return s.fail(k, err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clientWindow = remaining(size, seen, s.nextOutgoing)
	if s.transmitWaiting(); forLink {
		l.flow(lf)
	} else if lf.echo {
		s.sendFlow()
	}
	return nil
}

// remaining returns what is left of a window or of credit that the client granted when it had seen a serial number.
func remaining(granted, seen, next uint32) uint32 {
	inFlight := uint32(max(int32(next-seen), 0))
	return granted - min(granted, inFlight)
}

// sendFlow renews the session's window, and adds the fields of a link. The caller holds mu.
func (s *session) sendFlow(link ...any) {
	s.announced = s.nextIncoming
	s.send(codec.Flow, append([]any{s.nextIncoming, window, s.nextOutgoing, window}, link...)...)
}
