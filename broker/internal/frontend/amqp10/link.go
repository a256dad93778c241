package amqp10

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// The settle modes that differ from the usual behaviour.
const (
	senderSettled  = 1
	senderMixed    = 2
	receiverSecond = 1
)

// What a session and a link are charged. A link also counts its name and its termini.
const sessionBytes, linkBytes = 512, 512

// link is a *producer, a *consumer, or an *endpoint that the broker has detached before the client.
type link interface {
	base() *endpoint
	// flow applies a flow frame. The caller holds mu.
	flow(linkFlow)
	// release frees what the link holds. orderly says that the client has asked for it.
	release(orderly bool)
}

// endpoint is what all links have.
type endpoint struct {
	*session
	handle  uint32
	bytes   int             // that are reserved for the link
	dynamic jms.Destination // the temporary destination that the link has created

	// mu guards these.
	detached      bool   // only the reader changes it
	lost          error  // why a settled message was not stored
	count, credit uint32 // delivery-count and link-credit
}

func (e *endpoint) base() *endpoint { return e }

func (e *endpoint) flow(linkFlow) {}

func (e *endpoint) release(bool) {
	if e.dynamic.Kind != 0 {
		_ = e.model.DeleteDestination(e.dynamic) // one that is in use is deleted with the connection
	}
}

// attachment is the client's attach.
type attachment struct {
	name                     string
	receiver                 bool // the client's role
	senderMode, receiverMode uint32
	source, target           codec.Value
	count                    uint32
	messageMax               uint64
	desired, properties      codec.Value
}

func (s *session) attach(f *codec.Frame) error {
	var a attachment
	e := &endpoint{session: s}
	a.name, e.handle, a.receiver = f.Required().Text(), f.Required().Uint(0), f.Required().Bool()
	a.senderMode, a.receiverMode, a.source, a.target = f.Uint(senderMixed), f.Uint(0), f.Next(), f.Next()
	a.count = f.Skip(2).Uint(0)
	a.messageMax, _ = f.Next().Uint()
	a.desired, a.properties = f.Skip(1).Next(), f.Next()
	switch {
	case f.Err != nil:
		return malformed("attach", f.Err)
	case a.senderMode > senderMixed || a.receiverMode > receiverSecond:
		return invalidField.errorf("unknown settle mode")
	case s.handles[e.handle] != nil:
		return handleInUse.errorf("handle %d is in use", e.handle)
	case s.links == linksMax:
		return limitExceeded.errorf("a connection can have %d links", linksMax)
	}
	e.bytes = linkBytes + len(a.name) + len(a.source) + len(a.target)
	if err := s.model.Reserve(e.bytes); err != nil {
		return err
	}
	s.links++
	s.handles[e.handle] = e
	open, source, target := e.attachProducer, a.source, codec.Value(nil)
	if a.receiver {
		open, source, target = e.attachConsumer, nil, a.target
	}
	err := open(&a)
	if err == nil || fatal(err) {
		return err
	}
	s.locked(func() { e.sendAttach(&a, source, target) }) // a null terminus announces the detach
	return s.fail(e, err)
}

// sendAttach answers the client's attach. The caller holds mu.
func (e *endpoint) sendAttach(a *attachment, source, target codec.Value) {
	var count, messageMax any = uint32(0), nil
	if !a.receiver {
		count, messageMax = nil, uint64(e.messageMax())
	}
	e.send(codec.Attach, a.name, e.handle, !a.receiver, uint8(a.senderMode), uint8(a.receiverMode), source, target, nil, nil,
		count, messageMax)
}

func (s *session) detach(f *codec.Frame) error {
	handle, closed := f.Required().Uint(0), f.Bool()
	l := s.handles[handle]
	switch {
	case f.Err != nil:
		return malformed("detach", f.Err)
	case l == nil:
		return s.unattached(handle)
	}
	s.links--
	s.model.Unreserve(l.base().bytes)
	delete(s.handles, handle)
	if l.base().detached {
		return nil
	}
	l.release(true)
	var err error
	if k, ok := l.(*consumer); ok && closed && k.subscription.Durable {
		err = k.unsubscribe()
	}
	return l.base().sendDetach(closed, err)
}

// fail detaches a link from the broker's side. Its handle stays in use until the client detaches too.
func (s *session) fail(l link, cause error) error {
	e := l.base()
	if s.handles[e.handle] != l || e.detached {
		return nil
	}
	l.release(false)
	s.handles[e.handle] = &endpoint{session: s, handle: e.handle, bytes: e.bytes, detached: true}
	return e.sendDetach(true, cause)
}

// failLater is fail for the writer.
func (s *session) failLater(l link, cause error) {
	s.model.Later(func() error { return s.fail(l, cause) })
}

// sendDetach first waits until the link's sends and settlements are stored.
func (e *endpoint) sendDetach(closed bool, cause error) error {
	if fatal(cause) {
		return cause
	}
	if err := e.barrier(); err != nil {
		return err
	}
	e.locked(func() {
		e.detached = true
		e.send(codec.Detach, e.handle, closed, encodeError(cmp.Or(cause, e.lost)))
	})
	return nil
}
