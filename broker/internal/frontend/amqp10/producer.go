package amqp10

import (
	"cmp"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// creditMax limits the messages of one link that have no outcome yet.
const creditMax = 2000

var acceptedState = codec.Accepted.With()

// producer is a link on which the client sends.
type producer struct {
	*endpoint
	destination jms.Destination // none for the anonymous relay and the coordinator
	coordinator bool
	second      bool      // the client settles first
	partial     *incoming // belongs to the reader
	unanswered  uint32    // guarded by mu
}

// incoming is a delivery from the client.
type incoming struct {
	id, format  uint32
	settled     bool
	second      bool
	transaction string // its ID; empty for none
	payload     []byte
	held        int // bytes reserved in the memory budget
}

// idRange is n consecutive delivery IDs.
type idRange struct{ first, n uint32 }

func (c *conn) messageMax() int { return c.maxBody + envelopeMax }

func (e *endpoint) attachProducer(a *attachment) error {
	p := &producer{endpoint: e, second: a.receiverMode == receiverSecond}
	target, err := p.setTarget(a.target)
	if err != nil {
		return err
	}
	e.handles[e.handle] = p
	e.locked(func() {
		e.count = a.count
		e.sendAttach(a, a.source, target)
		p.grant()
	})
	return nil
}

// setTarget returns the target for the broker's attach.
func (p *producer) setTarget(requested codec.Value) (codec.Value, error) {
	if d, f := requested.Composite(); d == codec.Coordinator {
		p.coordinator = true
		return coordinatorTarget(f.Next())
	}
	t, err := parseTerminus(requested, codec.Target)
	if err != nil {
		return nil, err
	}
	if p.destination, err = p.resolve(&t); err == nil && p.destination.Kind != 0 && !t.dynamic {
		err = p.model.Prepare(p.destination)
	}
	return t.encode(codec.Target, t.capabilities), err
}

func (p *producer) release(orderly bool) {
	if p.partial != nil {
		p.failTransaction(p.partial.transaction, errLinkEnded)
	}
	p.dropPartial()
	if p.coordinator {
		p.rollBackAll()
	}
	p.endpoint.release(orderly)
}

func (p *producer) flow(f linkFlow) {
	if f.hasCount { // a sender may give up credit
		p.credit, p.count = remaining(p.credit, p.count, f.count), f.count
	}
	if p.grant(); f.echo {
		p.sendFlow(p.handle, p.count, p.credit)
	}
}

// grant renews the client's credit once half of it is used and answered. The caller holds mu.
func (p *producer) grant() {
	if p.credit+p.unanswered <= creditMax/2 {
		p.credit = creditMax - p.unanswered
		p.sendFlow(p.handle, p.count, p.credit)
	}
}

func (s *session) transfer(f *codec.Frame) error {
	s.locked(func() {
		if s.nextIncoming++; s.nextIncoming-s.announced > window/2 {
			s.sendFlow()
		}
	})
	handle := f.Required().Uint(0)
	if f.Err != nil {
		return malformed("transfer", f.Err)
	}
	switch l := s.handles[handle].(type) {
	case nil:
		return s.unattached(handle)
	case *producer:
		return l.transfer(f)
	default: // the client may not know yet that the link is detached
		id, _, _ := splitState(f.Skip(6).Next())
		s.failTransaction(id, errLinkEnded)
		return s.fail(l, illegalState.errorf("a receiver cannot send"))
	}
}

// transfer adds a frame to the link's current delivery.
func (p *producer) transfer(f *codec.Frame) error {
	in := p.partial
	if in == nil {
		in = &incoming{id: f.Required().Uint(0), format: f.Skip(1).Uint(0), second: p.second}
	} else if f.Uint(in.id) == in.id {
		f.Skip(2)
	} else {
		return p.fail(p, invalidField.errorf("a delivery began before delivery %d was complete", in.id))
	}
	settled, more, mode, state, aborted := f.Bool(), f.Bool(), f.Uint(receiverSecond), f.Next(), f.Skip(1).Bool()
	id, _, err := splitState(state)
	in.transaction = cmp.Or(id, in.transaction)
	switch err = cmp.Or(f.Err, err); {
	case err != nil:
		return malformed("transfer", err)
	case p.partial == nil && !p.useCredit():
		return p.drop(in, creditExceeded.errorf("the link has no credit"))
	case len(in.payload)+len(f.Payload) > p.messageMax():
		return p.drop(in, messageSizeExceeded.errorf("the message is larger than %d bytes", p.messageMax()))
	}
	in.settled, in.second = in.settled || settled || aborted, in.second && mode == receiverSecond
	if p.partial == nil && !more {
		in.payload = f.Payload
	} else if err := p.collect(in, f.Payload); err != nil {
		return p.drop(in, err)
	}
	if more && !aborted {
		return nil
	}
	p.model.Arrived()
	defer p.dropPartial()
	switch {
	case aborted:
		p.answer(in, nil, nil)
	case p.coordinator:
		return p.control(in)
	default:
		p.publish(in)
	}
	return nil
}

// drop detaches the link because of a delivery that it cannot take.
func (p *producer) drop(in *incoming, cause error) error {
	p.failTransaction(in.transaction, cause)
	return p.fail(p, cause)
}

func (p *producer) useCredit() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.credit == 0 {
		return false
	}
	p.credit, p.count, p.unanswered = p.credit-1, p.count+1, p.unanswered+1
	return true
}

func (p *producer) collect(in *incoming, part []byte) error {
	if err := p.model.Expect(); err != nil {
		return err
	}
	p.continued = true
	if err := p.model.Hold(len(part)); err != nil {
		return err
	}
	p.partial, in.payload, in.held = in, append(in.payload, part...), in.held+len(part)
	return nil
}

func (p *producer) dropPartial() {
	if p.partial != nil {
		p.model.Release(p.partial.held)
		p.partial, p.continued = nil, false
	}
}

// publish answers the delivery when it is stored, or has joined its transaction.
func (p *producer) publish(in *incoming) {
	var tx *jms.Tx
	m, err := p.message(in)
	t := p.transactions[in.transaction]
	if t != nil {
		tx = t.Tx
	} else if in.transaction != "" {
		err = errUnknownTransaction
	}
	done := func(err error) {
		if t != nil && t.refused == nil && !jms.Abandoned(err) {
			t.refused = err
		}
		p.answer(in, nil, err)
	}
	if in.payload = nil; err != nil {
		p.model.Post(func() { done(err) })
		return
	}
	m.Awaited = !in.settled
	p.model.Send(m, tx, done)
}

func (p *producer) message(in *incoming) (*jms.Message, error) {
	if in.format != 0 {
		return nil, notImplemented.errorf("message format %#x is not supported", in.format)
	}
	m, err := decodeMessage(in.payload, time.Now().UnixMilli())
	if err != nil {
		return nil, err
	}
	switch m.Destination = cmp.Or(p.destination, m.Destination); {
	case m.Destination.Kind == 0:
		return nil, notFound.errorf("the link has no address, so the message needs a valid one in its field 'to'")
	case m.UserID != "" && !p.anonymous && m.UserID != p.model.User():
		p.model.ReportForgedUser(m.UserID)
		return nil, unauthorizedAccess.errorf("user-id is not the authenticated user, %q", p.model.User())
	}
	return m, nil
}

// answer reports the outcome of a delivery: rejected with an error, and otherwise the given one or accepted.
func (p *producer) answer(in *incoming, outcome codec.Value, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.detached:
		return
	case fatal(err):
		p.model.Abort(err)
	case in.settled:
		if err != nil && p.lost == nil {
			p.lost = err
			p.failLater(p, err)
		}
	case err == nil && outcome == nil && in.transaction == "" && !in.second:
		p.accept(in.id)
	default:
		if err != nil {
			outcome = codec.Rejected.With(encodeError(err))
		} else if outcome == nil {
			outcome = acceptedState
		}
		if in.transaction != "" {
			outcome = codec.TransactionalState.With([]byte(in.transaction), outcome)
		}
		p.send(codec.Disposition, roleReceiver, in.id, nil, !in.second, outcome)
	}
	p.unanswered--
	p.grant()
}

// accept collects deliveries that were stored together into one disposition. The caller holds mu.
func (s *session) accept(id uint32) {
	if s.accepted.n == 0 {
		s.model.Post(func() { s.locked(s.reportAccepted) })
	}
	if id != s.accepted.first+s.accepted.n {
		s.reportAccepted()
		s.accepted.first = id
	}
	s.accepted.n++
}

func (s *session) reportAccepted() {
	if r := s.accepted; r.n > 0 {
		s.accepted.n = 0
		s.send(codec.Disposition, roleReceiver, r.first, r.first+r.n-1, true, acceptedState)
	}
}
