package state

import (
	"cmp"
	"maps"
	"slices"
)

// A handover gives everything that a client ID does one order, at whichever brokers its connections are. It needs
// feature.MQTTOrder.
//
// A connection can have messages in its socket, on their way to a partition, and in outboxes, and it can leave a will.
// A successor that began at once would overtake all four. So a new connection takes these steps:
//
//  1. It sends a Claim. If the session has an owner, the connection joins the client ID's queue, and the owner gets a
//     Yield event.
//  2. The owner handles the packets that have arrived, waits for its direct appends, and sends Close.
//  3. The first connection in the queue gets a Turn event, and repeats its Claim.
//  4. If a will or an outbox entry of the client ID is not in the log yet, the session is Behind. Its owner publishes
//     nothing until the CaughtUp event.
//
// The leader sends Evict for a connection that keeps the queue from moving.

// maxWaiting bounds the queue of one client ID.
const maxWaiting = 64

// Compare orders keys by tenant and name.
func (k Key) Compare(other Key) int {
	return cmp.Or(cmp.Compare(k.Tenant, other.Tenant), cmp.Compare(k.Name, other.Name))
}

func waiterBytes(client Key) int { return itemOverhead + len(client.Tenant) + len(client.Name) }

// Claim is a Connect that waits for earlier connections of the client ID. After the outcome Queued, the connection gets
// a Turn or a TakenOver event.
type Claim struct{ Connect }

func (c *Claim) apply(s step) Outcome {
	if s.WillUsers == nil {
		s.WillUsers = map[uint64]string{}
	}
	x := s.clients[c.Key]
	switch {
	case !c.mayUse(x):
		s.dequeue(c.Key, s.conn)
		return NotOwner
	case x != nil && x.Mirror != "":
		s.dequeue(c.Key, s.conn)
		return Mirrored
	case !s.admitsClaim(&c.Terms, x):
		s.dequeue(c.Key, s.conn)
		return Full
	}
	queue, owner := s.Waiting[c.Key], s.OwnerOf(c.Key)
	first := len(queue) == 0 || queue[0] == s.conn
	if first && owner == (Conn{}) {
		outcome := c.takeSession(s)
		s.dequeue(c.Key, s.conn)
		s.markIfBehind(c.Key)
		return outcome
	}
	if !s.enqueue(c.Key, s.conn) {
		return Crowded
	}
	if first {
		s.notify(owner.Lease, Event{Kind: Yield, Conn: owner.Number})
	}
	return Queued
}

// OwnerOf returns the connection that has a client's session, or none.
func (s *State) OwnerOf(client Key) Conn {
	if x := s.clients[client]; x != nil {
		return x.Owner
	}
	return Conn{}
}

// enqueue returns false if the queue has no room.
func (s *State) enqueue(client Key, c Conn) bool {
	queue := s.Waiting[client]
	if slices.Contains(queue, c) {
		return true
	}
	if len(queue) >= maxWaiting || !s.fits(client.Tenant, waitingBytes, waiterBytes(client), 100) {
		return false
	}
	put(&s.Waiting, client, append(queue, c))
	s.charge(client.Tenant, waitingBytes, waiterBytes(client))
	return true
}

// dequeue does nothing unless the connection waits.
func (s *State) dequeue(client Key, c Conn) {
	i := slices.Index(s.Waiting[client], c)
	if i < 0 {
		return
	}
	s.charge(client.Tenant, waitingBytes, -waiterBytes(client))
	s.Waiting[client] = slices.Delete(s.Waiting[client], i, i+1)
	if len(s.Waiting[client]) == 0 {
		delete(s.Waiting, client)
	} else if i == 0 {
		s.callNext(client)
	}
}

// dequeueLease removes a lease's connections from all queues.
func (s *State) dequeueLease(lease uint64) {
	for _, client := range slices.SortedFunc(maps.Keys(s.Waiting), Key.Compare) {
		for _, c := range slices.Clone(s.Waiting[client]) {
			if c.Lease == lease {
				s.dequeue(client, c)
			}
		}
	}
}

func (s *State) callNext(client Key) {
	if queue := s.Waiting[client]; len(queue) > 0 {
		s.notify(queue[0].Lease, Event{Kind: Turn, Conn: queue[0].Number})
	}
}

// Withdraw takes a connection that has given up out of its queue.
type Withdraw struct{ Client Key }

func (c *Withdraw) apply(s step) Outcome {
	s.dequeue(c.Client, s.conn)
	return Done
}

// Evict fences the owner of a session that has a queue, or a connection in the queue.
type Evict struct {
	Client Key
	Conn   Conn
}

func (c *Evict) apply(s step) Outcome {
	queue := s.Waiting[c.Client]
	if slices.Contains(queue, c.Conn) {
		s.notify(c.Conn.Lease, Event{Kind: TakenOver, Conn: c.Conn.Number})
		s.dequeue(c.Client, c.Conn)
	} else if x := s.SessionOf(c.Conn); x != nil && len(queue) > 0 {
		s.evict(x, s.nowMs)
	}
	return Done
}

// Closing records a DISCONNECT whose Close still waits for appends, so that an eviction publishes no discarded will.
type Closing struct{ Close }

func (c *Closing) apply(s step) Outcome {
	c.setTerms(s.session)
	s.account(s.session)
	return Done
}

func (e *Entry) client() Key { return Key{e.Tenant, e.Message.ClientID} }

func (s *State) markIfBehind(client Key) {
	if s.unstored[client] == 0 {
		return
	}
	s.clients[client].Behind = true
	for _, o := range s.Outboxes {
		if o.Stalled && slices.ContainsFunc(o.Entries, func(e *Entry) bool { return e.client() == client }) {
			s.reportBlocked(client)
			return
		}
	}
}

// reportBlocked tells the owner of a session that is Behind that it waits for disk space.
func (s *State) reportBlocked(client Key) {
	if x := s.clients[client]; x != nil && x.Behind {
		s.notify(x.Owner.Lease, Event{Kind: Blocked, Conn: x.Owner.Number, Refusal: DiskFull})
	}
}

// retire stops counting a will or an outbox entry as unstored.
func (s *State) retire(e *Entry) {
	client := e.client()
	s.unstored[client]--
	if s.unstored[client] > 0 {
		return
	}
	delete(s.unstored, client)
	if x := s.clients[client]; x != nil && x.Behind {
		x.Behind = false
		s.notify(x.Owner.Lease, Event{Kind: CaughtUp, Conn: x.Owner.Number})
	}
}
