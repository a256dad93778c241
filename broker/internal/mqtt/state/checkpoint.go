package state

import "cmp"

// This file is the stored format of checkpoints. A change needs a feature level.

func (s *State) fields(codec *Codec) {
	number(codec, &s.LastID)
	table(codec, &s.Leases, cmp.Compare, number, lease)
	table(codec, &s.Sessions, cmp.Compare, number, func(c *Codec, p **Session) { target(c, p).fields(c) })
	table(codec, &s.Groups, cmp.Compare, number, group)
	table(codec, &s.Wills, cmp.Compare, number, entry)
	table(codec, &s.Outboxes, cmp.Compare, number, outbox)
	table(codec, &s.Retained, cmp.Compare, text, func(c *Codec, v *[]*Retained) { list(c, v, retained) })
	positions(codec, &s.Bases)
	if codec.extended {
		table(codec, &s.Waiting, Key.Compare, key, func(c *Codec, v *[]Conn) { list(c, v, conn) })
	}
	if codec.mirrors {
		s.mirrorFields(codec)
		flag(codec, &codec.users)
	}
	if codec.users {
		table(codec, &s.WillUsers, cmp.Compare, number, text)
	}
	if codec.decoding && codec.in.Err() == nil && !s.derive() {
		codec.in.Fail("inconsistent state")
	}
}

func (x *Session) fields(codec *Codec) {
	number(codec, &x.ID)
	conn(codec, &x.Owner)
	terms(codec, &x.Terms)
	number(codec, &x.DisconnectedMs)
	table(codec, &x.Subscriptions, cmp.Compare, text, storedSubscription)
	positions(codec, &x.Positions)
	table(codec, &x.Flights, cmp.Compare, number, flight)
	table(codec, &x.Inbound, cmp.Compare, number, number)
	if codec.extended {
		flag(codec, &x.Behind)
	}
}

func storedSubscription(c *Codec, v *Subscription) {
	subscription(c, v)
	if c.extended {
		backlog(c, &v.Backlog)
	}
}

func (s *State) extended() bool {
	for _, x := range s.Sessions {
		if x.extended() {
			return true
		}
	}
	return len(s.Waiting) > 0
}

func (x *Session) extended() bool {
	for _, sub := range x.Subscriptions {
		if sub.Backlog != nil {
			return true
		}
	}
	return x.Behind
}

func (p *Page) fields(codec *Codec) {
	list(codec, &p.Messages, retained)
	text(codec, &p.Next)
}

// Events is a list of events for Encode and Decode.
type Events []Event

func (e *Events) fields(c *Codec) { list(c, e, event) }

func event(c *Codec, v *Event) {
	number(c, &v.Kind)
	number(c, &v.Conn)
	number(c, &v.ID)
	ref(c, &v.Ref)
	options(c, &v.Options)
	refusal(c, &v.Refusal)
}

func lease(c *Codec, p **Lease) {
	v := target(c, p)
	number(c, &v.Sequence)
	number(c, &v.Acknowledged)
	list(c, &v.Outcomes, number)
	list(c, &v.Events, event)
}

func group(c *Codec, p **Group) {
	target(c, p).fields(c)
}

func (g *Group) fields(c *Codec) {
	number(c, &g.ID)
	key(c, &g.Key)
	positions(c, &g.Positions)
	table(c, &g.Pending, Ref.Compare, ref, conn)
}

func entry(c *Codec, p **Entry) {
	v := target(c, p)
	number(c, &v.ID)
	number(c, &v.Lease)
	number(c, &v.Ticket)
	number(c, &v.Session)
	number(c, &v.PacketID)
	text(c, &v.Tenant)
	message(c, &v.Message)
}

func outbox(c *Codec, p **Outbox) {
	v := target(c, p)
	producer(c, &v.Producer)
	number(c, &v.Sealed)
	number(c, &v.Singly)
	flag(c, &v.Stalled)
	list(c, &v.Entries, entry)
}

func retained(c *Codec, p **Retained) {
	target(c, p).fields(c)
}

func (r *Retained) fields(c *Codec) {
	message(c, &r.Message)
	ref(c, &r.Ref)
}

// derive builds the indexes and counters of a state from New. It returns false if the stored parts disagree.
func (s *State) derive() bool {
	for _, g := range s.Groups {
		s.shares[g.Key] = g
		s.charge(g.Key.Tenant, groupCount, 1)
		s.charge(g.Key.Tenant, sessionBytes, pendingBytes*len(g.Pending))
		for _, holder := range g.Pending {
			g.count(holder, 1)
		}
	}
	for id, x := range s.Sessions {
		if id != x.ID || s.clients[x.Key] != nil {
			return false
		}
		s.deriveSession(x)
	}
	for id, e := range s.Wills {
		e.User = s.WillUsers[id]
		s.countWill(e)
	}
	for client, queue := range s.Waiting {
		if len(queue) == 0 {
			return false
		}
		s.charge(client.Tenant, waitingBytes, len(queue)*waiterBytes(client))
	}
	for id, o := range s.Outboxes {
		entries := o.Entries
		if o.Entries = nil; o.Sealed < 0 || o.Sealed > len(entries) {
			return false
		}
		for _, e := range entries {
			s.stage(id, e)
		}
	}
	for tenant, messages := range s.Retained {
		for _, r := range messages {
			s.charge(tenant, retainedBytes, MessageBytes(r.Message))
		}
	}
	s.touched = nil
	return true
}

func (s *State) deriveSession(x *Session) {
	s.clients[x.Key] = x
	if l := s.Leases[x.Owner.Lease]; l != nil {
		put(&l.sessions, x.Owner.Number, x)
	} else {
		s.schedule(x)
	}
	for name := range x.Subscriptions {
		if g := s.shares[Key{x.Key.Tenant, name}]; g != nil {
			put(&g.members, x.ID, x)
		}
	}
	x.countItems()
	s.account(x)
}
