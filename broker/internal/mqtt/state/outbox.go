package state

import (
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/ops/idempotent"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// sealedBytes bounds a batch of several entries.
const sealedBytes = 512 << 10

// Outbox holds messages until the leader has appended them to one partition. The state fixes each batch and its
// producer epoch, so every leader sends the same batch, and the partition stores it once.
type Outbox struct {
	// Producer has a new epoch for each batch. With ID 0, the outbox waits for a SetProducer.
	Producer api.ProducerID
	Entries  []*Entry
	// Sealed counts the entries of the current batch. Singly counts those that get a batch each after a refusal.
	Sealed, Singly int
	// Stalled says that the current batch waits for disk space.
	Stalled bool
}

// Entry is a message on its way to the log. It never changes.
type Entry struct {
	ID      uint64
	Tenant  tenancy.Key
	Message *mqtt.Message
	// Lease gets an event with Ticket. Session forgets PacketID if the partition refuses the message.
	Lease, Ticket, Session uint64
	PacketID               uint16
	// User has published the message, or left the will. A checkpoint stores it only as State.WillUsers, so no command
	// may depend on it.
	User string
}

func (o *Outbox) seal() {
	if o.Sealed > 0 {
		return
	}
	for bytes := 0; o.Sealed < len(o.Entries); o.Sealed++ {
		if bytes += MessageBytes(o.Entries[o.Sealed].Message); o.Sealed > 0 && (bytes > sealedBytes || o.Singly > 0) {
			return
		}
	}
}

func (s *State) stage(to api.PartitionID, e *Entry) {
	if s.Outboxes[to] == nil {
		s.Outboxes[to] = &Outbox{}
	}
	s.Outboxes[to].Entries = append(s.Outboxes[to].Entries, e)
	s.unstored[e.client()]++
	s.charge(e.Tenant, outboxBytes, MessageBytes(e.Message))
	s.chargeRetained(e.Tenant, e.User, reservedBytes(e.Message))
}

// Publish puts a message in an outbox, unless the session has its packet ID. A Stored event follows the outcome Done.
type Publish struct {
	To       api.PartitionID
	Message  *mqtt.Message
	PacketID uint16 // 0: none to remember
	Ticket   uint64
}

func (c *Publish) apply(s step) Outcome {
	x, tenant := s.session, s.session.Key.Tenant
	if _, ok := x.Inbound[c.PacketID]; ok {
		return Present
	}
	if o := s.Outboxes[c.To]; o != nil && o.Stalled {
		s.disconnect(x, s.nowMs) // or a later message of the connection could overtake this one
		return NoSpace
	}
	if !s.fits(tenant, outboxBytes, MessageBytes(c.Message), 100) || !s.canRetain(tenant, c.Message) ||
		c.PacketID != 0 && !s.fits(tenant, sessionBytes, positionBytes, 100) {
		return Full
	}
	e := &Entry{ID: s.newID(), Tenant: tenant, Message: c.Message, Lease: s.conn.Lease, Ticket: c.Ticket, Session: x.ID,
		PacketID: c.PacketID, User: x.User}
	if s.stage(c.To, e); c.PacketID != 0 {
		put(&x.Inbound, c.PacketID, e.ID)
		s.account(x)
	}
	return Done
}

// OrderedPublish is a Publish that ends the connection if the outboxes are full. The client then repeats the message,
// and no later one overtakes it. It needs feature.MQTTOrder.
type OrderedPublish struct{ Publish }

func (c *OrderedPublish) apply(s step) Outcome {
	outcome := c.Publish.apply(s)
	if outcome == Full && !s.fits(s.session.Key.Tenant, outboxBytes, MessageBytes(c.Message), 100) {
		s.disconnect(s.session, s.nowMs)
		return Congested
	}
	return outcome
}

// countWill accounts for a will that is due.
func (s *State) countWill(e *Entry) {
	s.charge(e.Tenant, sessionBytes, MessageBytes(e.Message))
	s.charge(e.Tenant, transientBytes, MessageBytes(e.Message))
	s.unstored[e.client()]++
}

// RouteWill moves a will that is due to an outbox, or discards it if To is 0.
type RouteWill struct {
	ID uint64
	To api.PartitionID
}

// CanRoute reports whether the outboxes have room for a will. Wills leave half of it to publishers.
func (s *State) CanRoute(will *Entry) bool {
	return s.fits(will.Tenant, outboxBytes, MessageBytes(will.Message), 50)
}

func (c *RouteWill) apply(s step) Outcome {
	e := s.Wills[c.ID]
	if e == nil || !s.CanRoute(e) {
		return Full
	}
	delete(s.Wills, c.ID)
	delete(s.WillUsers, c.ID)
	s.charge(e.Tenant, sessionBytes, -MessageBytes(e.Message))
	s.charge(e.Tenant, transientBytes, -MessageBytes(e.Message))
	if c.To != 0 {
		m := *e.Message
		m.Time, m.Retain = time.UnixMilli(s.nowMs), m.Retain && s.canRetain(e.Tenant, &m)
		s.stage(c.To, &Entry{ID: e.ID, Tenant: e.Tenant, Message: &m, User: e.User})
		if s.Outboxes[c.To].Stalled {
			s.reportBlocked(e.client())
		}
	}
	s.retire(e)
	return Done
}

// SetProducer replaces an outbox's producer, if that is still Old.
type SetProducer struct {
	Partition api.PartitionID
	Old, New  api.ProducerID
}

func (c *SetProducer) apply(s step) Outcome {
	if o := s.Outboxes[c.Partition]; o != nil && o.Producer == c.Old {
		o.Producer = c.New
	}
	return Done
}

// Stall fails an outbox's publishers until the batch of Producer has ended. The entries stay: they may be wills, and
// an earlier attempt may have stored them.
type Stall struct {
	Partition api.PartitionID
	Producer  api.ProducerID
}

func (c *Stall) apply(s step) Outcome {
	o := s.Outboxes[c.Partition]
	if o == nil || o.Producer != c.Producer || o.Stalled {
		return Present
	}
	o.Stalled = true
	for _, e := range o.Entries {
		s.notify(e.Lease, Event{Kind: Stored, ID: e.Ticket, Refusal: DiskFull})
		s.reportBlocked(e.client())
	}
	return Done
}

// Appended ends the batch of Producer, which is stored from At on, or was refused.
type Appended struct {
	At       Ref
	Producer api.ProducerID
	Refusal  Refusal
	// Split tries the entries of a refused batch one by one, so that no client fails for another's message.
	Split bool
}

func (c *Appended) apply(s step) Outcome {
	o := s.Outboxes[c.At.Partition]
	if o == nil || o.Producer != c.Producer {
		return Present
	}
	n := o.Sealed
	o.Stalled = false
	o.Sealed = 0
	o.Producer = idempotent.NextEpoch(o.Producer)
	if c.Split && n > 1 {
		o.Singly = n
		return Done
	}
	for i, e := range o.Entries[:n] {
		s.finish(e, Ref{c.At.Partition, c.At.Offset + record.Offset(i)}, c.Refusal)
	}
	o.Entries, o.Singly = slices.Delete(o.Entries, 0, n), max(o.Singly-n, 0)
	return Done
}

func (s *State) finish(e *Entry, at Ref, refusal Refusal) {
	s.charge(e.Tenant, outboxBytes, -MessageBytes(e.Message))
	s.chargeRetained(e.Tenant, e.User, -reservedBytes(e.Message))
	s.notify(e.Lease, Event{Kind: Stored, ID: e.Ticket, Refusal: refusal})
	s.retire(e)
	if refusal.Text == "" {
		s.retain(e.Tenant, &Retained{Message: e.Message, Ref: at, user: e.User})
	} else if x := s.Sessions[e.Session]; x != nil && x.Inbound[e.PacketID] == e.ID {
		delete(x.Inbound, e.PacketID)
		s.account(x)
	}
}
