package state

import (
	"maps"
	"math"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Session is a client's state. A session that ends with its connection stores only its will and shared subscriptions.
type Session struct {
	ID    uint64
	Owner Conn
	Terms
	DisconnectedMs int64
	Subscriptions  map[string]Subscription
	// Positions has the offsets before which all messages are delivered or in Flights.
	Positions Positions
	Flights   map[uint16]Flight
	// Inbound has the unreleased packet IDs of QoS 2 publications, each with the ID of its outbox entry.
	Inbound map[uint16]uint64
	// Behind says that messages of the client's earlier connections are not in the log yet.
	Behind bool
	// Mirror names the link that the session follows, or is empty. See mirrored.go.
	Mirror string

	itemBytes, charged, chargedTransient int
	holder                               holder
	held                                 size
}

// Terms are what a client asks for when it connects.
type Terms struct {
	Key               Key
	User              string
	Expiry, WillDelay uint32 // seconds
	Will              *mqtt.Message
	ReceiveMaximum    int
}

func (t *Terms) bytes() int {
	return sessionOverhead + len(t.Key.Tenant) + len(t.Key.Name) + len(t.User) + MessageBytes(t.Will)
}

// growth is the bytes that the terms add to a session, which may be nil.
func (t *Terms) growth(x *Session) int {
	if x == nil {
		return t.bytes()
	}
	return t.bytes() - x.bytes()
}

// Subscription receives the messages from Since on, which never changes.
type Subscription struct {
	mqtt.Subscription
	Since Positions
	// Backlog is nil unless the options have replaced some that delivered more.
	Backlog *Backlog
}

// Backlog has the options for the messages before End, which a subscription had matched when it was replaced. It never
// changes.
type Backlog struct {
	QoS     byte
	NoLocal bool
	End     Positions
}

// OptionsAt returns the options for the message at a place.
func (s *Subscription) OptionsAt(at Ref) mqtt.Subscription {
	options := s.Subscription
	if b := s.Backlog; b != nil && at.Offset < b.End[at.Partition] {
		options.QoS, options.NoLocal = b.QoS, b.NoLocal
	}
	return options
}

func (s *Subscription) bytes() int {
	n := itemOverhead + 2*len(s.Filter) + positionBytes*len(s.Since)
	if s.Backlog != nil {
		n += positionBytes * len(s.Backlog.End)
	}
	return n
}

// Flight is a delivery that the client has not completed.
type Flight struct {
	Order            uint64
	PacketID         uint16
	QoS              byte
	Retain, Released bool
	Ref              Ref
	// RetainedTopic is set for a message from the retained store, which the log may no longer have.
	RetainedTopic   string
	SubscriptionIDs []uint32
}

func (f Flight) bytes() int { return itemOverhead + len(f.RetainedTopic) + 4*len(f.SubscriptionIDs) }

// countItems sets itemBytes.
func (x *Session) countItems() {
	x.itemBytes = 0
	for _, sub := range x.Subscriptions {
		x.itemBytes += sub.bytes()
	}
	for _, f := range x.Flights {
		x.itemBytes += f.bytes()
	}
}

func (x *Session) totalBytes() int {
	return x.bytes() + x.itemBytes + positionBytes*(len(x.Positions)+len(x.Inbound))
}

// account charges a session's current size.
func (s *State) account(x *Session) {
	s.touchSession(x)
	n := x.totalBytes()
	s.charge(x.Key.Tenant, sessionBytes, n-x.charged)
	x.charged = n
	if x.Expiry > 0 {
		n = 0
	}
	s.charge(x.Key.Tenant, transientBytes, n-x.chargedTransient)
	x.chargedTransient = n
	s.hold(x, true)
}

// Connect gives a connection the session of its client ID, and fences the previous owner.
type Connect struct {
	Terms
	CleanStart bool
	AnyUser    bool // the session may belong to another user
}

func (c *Connect) apply(s step) Outcome {
	x := s.clients[c.Key]
	if !c.mayUse(x) {
		return NotOwner
	}
	if x != nil && x.Mirror != "" {
		return Mirrored
	}
	if !s.admits(c.Key.Tenant, c.growth(x)) {
		return Full
	}
	return c.takeSession(s)
}

// mayUse accepts a nil session. A session from before the cluster required authentication has no user.
func (c *Connect) mayUse(x *Session) bool {
	if x == nil || c.AnyUser {
		return true
	}
	return x.User == c.User || x.User == "" || c.User == ""
}

func (c *Connect) takeSession(s step) Outcome {
	x := s.clients[c.Key]
	if x != nil && c.CleanStart {
		x.Expiry = 0
	}
	if x != nil && (c.CleanStart || x.Owner != Conn{}) {
		s.evict(x, s.nowMs)
	}
	outcome := Present
	if x = s.clients[c.Key]; x == nil {
		x, outcome = &Session{ID: s.newID(), Positions: Positions{}}, Done
		s.Sessions[x.ID], s.clients[c.Key] = x, x
	}
	x.Terms, x.Owner = c.Terms, s.conn
	maps.DeleteFunc(x.Positions, func(id api.PartitionID, _ record.Offset) bool {
		_, ok := s.Bases[id]
		return !ok
	})
	put(&s.Leases[s.conn.Lease].sessions, s.conn.Number, x)
	delete(s.timed, x.ID)
	s.account(x)
	return outcome
}

// Close ends a connection.
type Close struct {
	DiscardWill bool
	Expiry      uint32
}

func (c *Close) apply(s step) Outcome {
	c.setTerms(s.session)
	s.disconnect(s.session, s.nowMs)
	return Done
}

func (c *Close) setTerms(x *Session) {
	x.Expiry = c.Expiry
	if c.DiscardWill {
		x.Will = nil
	}
}

func (s *State) evict(x *Session, nowMs int64) {
	s.notify(x.Owner.Lease, Event{Kind: TakenOver, Conn: x.Owner.Number})
	s.disconnect(x, nowMs)
}

func (s *State) disconnect(x *Session, nowMs int64) {
	if l := s.Leases[x.Owner.Lease]; l != nil {
		delete(l.sessions, x.Owner.Number)
		for _, g := range s.Groups {
			g.takeBack(x.Owner)
		}
		s.callNext(x.Key)
	}
	x.Owner, x.DisconnectedMs, x.Behind = Conn{}, nowMs, false
	x.shrink()
	s.expire(x, nowMs)
}

// deadlines returns when an offline session's will is due, and when the session ends.
func (x *Session) deadlines() (willMs, endMs int64) {
	willMs, endMs = math.MaxInt64, math.MaxInt64
	if x.Mirror != "" && x.Expiry > 0 {
		return willMs, endMs
	}
	if x.Expiry != mqtt.NeverExpires {
		endMs = x.DisconnectedMs + 1000*int64(x.Expiry)
	}
	if x.Will != nil {
		willMs = min(endMs, x.DisconnectedMs+1000*int64(x.WillDelay))
	}
	return willMs, endMs
}

func (x *Session) deadline() int64 {
	willMs, endMs := x.deadlines()
	return min(willMs, endMs)
}

// schedule lets Expire find an offline session that has a deadline.
func (s *State) schedule(x *Session) {
	if x.deadline() != math.MaxInt64 {
		s.timed[x.ID] = x
		s.quietUntil.Store(min(s.quietUntil.Load(), x.deadline()))
	}
}

func (s *State) expire(x *Session, nowMs int64) {
	willMs, endMs := x.deadlines()
	if x.Will != nil && willMs <= nowMs {
		e := &Entry{ID: s.newID(), Tenant: x.Key.Tenant, Message: x.Will, User: x.User}
		s.Wills[e.ID], x.Will = e, nil
		s.countWill(e)
		if s.WillUsers != nil && e.User != "" {
			s.WillUsers[e.ID] = e.User
		}
	}
	delete(s.timed, x.ID)
	if endMs > nowMs {
		s.account(x)
		s.schedule(x)
		return
	}
	s.touchSession(x)
	for name := range x.Subscriptions {
		s.leave(x, name)
	}
	s.charge(x.Key.Tenant, sessionBytes, -x.charged)
	s.charge(x.Key.Tenant, transientBytes, -x.chargedTransient)
	s.hold(x, false)
	delete(s.Sessions, x.ID)
	delete(s.clients, x.Key)
}

// Expire publishes the wills that are due and ends the sessions that have expired.
type Expire struct{ UntilMs int64 }

func (c *Expire) apply(s step) Outcome {
	due := map[uint64]*Session{}
	for id, x := range s.timed {
		if x.deadline() <= c.UntilMs {
			due[id] = x
		}
	}
	for _, id := range sortedKeys(due) {
		s.expire(due[id], c.UntilMs)
		s.countExpired(due[id])
	}
	return Done
}

// AnyDue reports whether Expire would change anything.
func (s *State) AnyDue(nowMs int64) bool {
	if nowMs < s.quietUntil.Load() {
		return false
	}
	first := int64(math.MaxInt64)
	for _, x := range s.timed {
		first = min(first, x.deadline())
	}
	s.quietUntil.Store(first)
	return first <= nowMs
}

// Due reports whether Expire would change a client's session.
func (s *State) Due(client Key, nowMs int64) bool {
	x := s.clients[client]
	return x != nil && x.Owner == Conn{} && x.deadline() <= nowMs
}

// Subscribe adds a subscription, or replaces its options.
type Subscribe struct{ Subscription }

func (c *Subscribe) apply(s step) Outcome {
	x, sub := s.session, c.Subscription
	if old, ok := x.Subscriptions[sub.Filter]; ok {
		sub.Since, sub.Backlog = old.Since, old.Backlog
	} else if s.admits(x.Key.Tenant, sub.bytes()) && s.join(x, sub) {
		x.itemBytes += sub.bytes()
	} else {
		return Full
	}
	put(&x.Subscriptions, sub.Filter, sub)
	s.account(x)
	return Done
}

// Resubscribe replaces the options and the backlog of a subscription. It is never refused, because that would lose the
// backlog. It needs feature.MQTTOrder.
type Resubscribe struct{ Subscription }

func (c *Resubscribe) apply(s step) Outcome {
	x, sub := s.session, c.Subscription
	if old, ok := x.Subscriptions[sub.Filter]; ok {
		sub.Since = old.Since
		x.Subscriptions[sub.Filter] = sub
		x.itemBytes += sub.bytes() - old.bytes()
		s.account(x)
	}
	return Done
}

// Unsubscribe removes a subscription.
type Unsubscribe struct{ Filter string }

func (c *Unsubscribe) apply(s step) Outcome {
	x := s.session
	if sub, ok := x.Subscriptions[c.Filter]; ok {
		s.leave(x, c.Filter)
		delete(x.Subscriptions, c.Filter)
		x.itemBytes -= sub.bytes()
		s.account(x)
	}
	return Done
}

// Progress records deliveries. A broker replicates a flight before its PUBLISH, and a release before its PUBREL.
type Progress struct {
	Completed, Released []uint16
	Sent                []Flight
	Positions           Positions
	Settled             []Share
}

func (c *Progress) apply(s step) Outcome {
	x, growth := s.session, 0
	for _, f := range c.Sent {
		growth += f.bytes()
	}
	if !s.fits(x.Key.Tenant, sessionBytes, growth, 100) {
		// Later commands of the connection would advance its positions past these messages.
		s.disconnect(x, s.nowMs)
		return Full
	}
	for _, id := range c.Completed {
		x.complete(id)
	}
	for _, id := range c.Released {
		if f, ok := x.Flights[id]; ok {
			f.Released = true
			x.Flights[id] = f
		}
	}
	for _, f := range c.Sent {
		x.complete(f.PacketID)
		f.Order = s.newID()
		put(&x.Flights, f.PacketID, f)
	}
	for _, share := range c.Settled {
		s.settle(s.conn, share)
	}
	x.itemBytes += growth
	x.Positions.Advance(c.Positions)
	s.account(x)
	return Done
}

func (x *Session) complete(packetID uint16) {
	if f, ok := x.Flights[packetID]; ok {
		x.itemBytes -= f.bytes()
		if delete(x.Flights, packetID); len(x.Flights) == 0 {
			x.Flights = nil // a map never shrinks
		}
	}
}

// Release forgets the packet ID of a QoS 2 publication.
type Release struct{ PacketID uint16 }

func (c *Release) apply(s step) Outcome {
	if _, ok := s.session.Inbound[c.PacketID]; !ok {
		return Done
	}
	delete(s.session.Inbound, c.PacketID)
	s.account(s.session)
	return Present
}
