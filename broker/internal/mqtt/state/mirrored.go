package state

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// A session or a group with the name of a mirror link in its field Mirror is in use in another cluster. Here it has no
// connection, delivers nothing, does not expire and publishes no will. Only the commands of this file change it. They
// need feature.MirroredState. Package mirroring says when the leader proposes them.

// copyPercent is how far copies may fill the session budget. It exceeds newPercent, because they have flights.
const copyPercent = 90

// InUseElsewhere reports whether a mirrored session's client was connected when the session was last copied.
func (x *Session) InUseElsewhere() bool { return x.Mirror != "" && x.DisconnectedMs == 0 }

func (s *State) addLink(link string) {
	if i, found := slices.BinarySearch(s.Links, link); !found {
		s.Links = slices.Insert(s.Links, i, link)
	}
}

// CopySession creates or replaces a link's session. The outcome is NotOwner if the client ID has another session.
type CopySession struct {
	Link    string
	Session *Session
}

// built returns the session as the state would keep it.
func (c *CopySession) built() *Session {
	from := c.Session
	x := &Session{Terms: from.Terms, Mirror: c.Link, DisconnectedMs: from.DisconnectedMs,
		Subscriptions: from.Subscriptions, Positions: Positions{}, Flights: from.Flights, Inbound: from.Inbound}
	x.Positions.Advance(from.Positions)
	x.countItems()
	return x
}

// fitsCopy reports whether the budgets have room for a built copy.
func (s *State) fitsCopy(x *Session) bool {
	growth, groups := x.totalBytes(), 0
	if old := s.clients[x.Key]; old != nil {
		growth -= old.charged
	}
	for name := range x.Subscriptions {
		if isShared(name) && s.shares[Key{x.Key.Tenant, name}] == nil {
			groups++
		}
	}
	return s.fits(x.Key.Tenant, sessionBytes, growth, copyPercent) && s.fits(x.Key.Tenant, groupCount, groups, 100)
}

func (c *CopySession) apply(s step) Outcome {
	x := c.built()
	old := s.clients[x.Key]
	if c.Link == "" || x.Expiry == 0 || old != nil && old.Mirror != c.Link {
		return NotOwner
	}
	if !s.fitsCopy(x) {
		return Full
	}
	s.LastID = max(s.LastID, uint64(len(x.Flights))) // a copy numbers its flights from 1, and later ones must follow
	x.ID = s.newID()
	x.shrink()
	for _, name := range sortedKeys(x.Subscriptions) {
		s.join(x, x.Subscriptions[name]) // before the old session leaves, which could end a group
	}
	if old != nil {
		s.discardSession(old)
	}
	s.Sessions[x.ID], s.clients[x.Key] = x, x
	s.account(x)
	s.addLink(c.Link)
	return Done
}

// discardSession ends an offline session without publishing its will.
func (s *State) discardSession(x *Session) {
	x.Will, x.Expiry = nil, 0
	s.expire(x, x.DisconnectedMs)
}

// CopyGroup creates a link's group, or replaces its positions. A new group goes before its members, and the group
// lasts without them. The outcome is NotOwner if clients of this cluster use the group.
type CopyGroup struct {
	Link  string
	Group *Group
}

// Takes reports whether a link may replace the group, which may be nil.
func (g *Group) Takes(link string) bool {
	if g == nil || g.Mirror != "" {
		return g == nil || g.Mirror == link
	}
	for _, x := range g.members {
		if x.Mirror != link {
			return false
		}
	}
	return true
}

// growth returns the groups and the bytes that the copy adds.
func (c *CopyGroup) growth(s *State) (groups, bytes int) {
	if g := s.shares[c.Group.Key]; g != nil {
		return 0, pendingBytes * (len(c.Group.Pending) - len(g.Pending))
	}
	return 1, pendingBytes * len(c.Group.Pending)
}

// Fits reports whether the budgets have room for the copy.
func (c *CopyGroup) Fits(s *State) bool {
	groups, bytes := c.growth(s)
	tenant := c.Group.Key.Tenant
	return s.fits(tenant, groupCount, groups, 100) && s.fits(tenant, sessionBytes, bytes, copyPercent)
}

func (c *CopyGroup) apply(s step) Outcome {
	key := c.Group.Key
	g := s.shares[key]
	if c.Link == "" || !g.Takes(c.Link) {
		return NotOwner
	}
	if !c.Fits(s.State) {
		return Full
	}
	groups, growth := c.growth(s.State)
	if g == nil {
		g = &Group{ID: s.newID(), Key: key}
		s.Groups[g.ID], s.shares[key] = g, g
	}
	g.Mirror, g.Positions, g.Pending, g.held = c.Link, Positions{}, nil, nil
	g.Positions.Advance(c.Group.Positions)
	for ref := range c.Group.Pending {
		g.hold(ref, Conn{})
	}
	s.charge(key.Tenant, groupCount, groups)
	s.charge(key.Tenant, sessionBytes, growth)
	s.touch(GroupItem, key)
	s.addLink(c.Link)
	return Done
}

// releaseGroup makes a mirrored group this cluster's own, or ends it if it has no member. The new ID makes the leader
// read the log from the group's positions, whatever it had read for the group before.
func (s *State) releaseGroup(g *Group) {
	s.touch(GroupItem, g.Key)
	if len(g.members) == 0 {
		s.endGroup(g)
		return
	}
	delete(s.Groups, g.ID)
	g.ID, g.Mirror = s.newID(), ""
	s.Groups[g.ID] = g
}

// releaseGroups calls releaseGroup for the mirrored groups that match.
func (s *State) releaseGroups(match func(*Group) bool) {
	for _, id := range sortedKeys(s.Groups) {
		if g := s.Groups[id]; g.Mirror != "" && match(g) {
			s.releaseGroup(g)
		}
	}
}

// CopyRetained sets the retained message of a topic that a mirror stores.
type CopyRetained struct {
	Tenant   tenancy.Key
	Retained *Retained
}

// Fits reports whether the budget has room for the copy.
func (c *CopyRetained) Fits(s *State) bool { return s.canRetain(c.Tenant, c.Retained.Message) }

func (c *CopyRetained) apply(s step) Outcome {
	if !c.Fits(s.State) {
		return Full
	}
	s.retain(c.Tenant, c.Retained)
	return Done
}

// DropCopy removes a link's session or group, or a retained message.
type DropCopy struct {
	Link string
	Item Item
}

func (c *DropCopy) apply(s step) Outcome {
	key := c.Item.Key
	switch x, g := s.clients[key], s.shares[key]; {
	case c.Link == "":
	case c.Item.Kind == SessionItem && x != nil && x.Mirror == c.Link:
		s.discardSession(x)
	case c.Item.Kind == GroupItem && g != nil && g.Mirror == c.Link:
		s.releaseGroup(g)
	case c.Item.Kind == RetainedItem:
		s.retain(key.Tenant, &Retained{Message: &mqtt.Message{Topic: key.Name, Retain: true}})
	}
	return Done
}

// Demote gives a persistent session or a group of this cluster to the link of a switchover. The connection of the
// session, or of each member, ends without its will, because the client has not failed. A member that stayed connected
// would deliver messages that the other cluster delivers too.
type Demote struct {
	Link string
	Item Item
}

func (c *Demote) apply(s step) Outcome {
	switch x, g := s.clients[c.Item.Key], s.shares[c.Item.Key]; {
	case c.Link == "":
		return Done
	case c.Item.Kind == SessionItem && x != nil && x.Mirror == "" && x.Expiry > 0:
		x.Mirror = c.Link
		delete(s.timed, x.ID)
		s.sendAway(x, 0)
	case c.Item.Kind == GroupItem && g != nil && g.Mirror == "":
		g.Mirror = c.Link
		for ref := range g.Pending {
			g.hold(ref, Conn{})
		}
		for _, id := range sortedKeys(g.members) {
			s.sendAway(g.members[id], s.nowMs)
		}
	default:
		return Done
	}
	s.touch(c.Item.Kind, c.Item.Key)
	s.addLink(c.Link)
	return Done
}

// sendAway ends a session's connection, if it has one, without its will.
func (s *State) sendAway(x *Session, nowMs int64) {
	if x.Owner != (Conn{}) {
		x.Will = nil
		s.notify(x.Owner.Lease, Event{Kind: Moved, Conn: x.Owner.Number})
		s.disconnect(x, nowMs)
	}
}

// Promote makes a link's sessions and groups this cluster's own. A session that was in use counts as offline from now.
type Promote struct{ Link string }

func (c *Promote) apply(s step) Outcome {
	if !slices.Contains(s.Links, c.Link) {
		return Done
	}
	for _, x := range s.Sessions {
		if x.Mirror == "" || x.Mirror != c.Link {
			continue
		}
		if x.InUseElsewhere() {
			x.DisconnectedMs = s.nowMs
		}
		x.Mirror = ""
		s.schedule(x)
		s.touch(SessionItem, x.Key)
	}
	s.releaseGroups(func(g *Group) bool { return g.Mirror == c.Link })
	s.Links = slices.DeleteFunc(s.Links, func(link string) bool { return link == c.Link })
	return Done
}

// CopyAdmission holds copies to the shares that Admit applies to clients. It counts the copies that it has admitted.
type CopyAdmission struct {
	HeapLimit int64
	pending   holdings
}

// Admits reports whether the leader may propose a copy. The shares apply only to new sessions and subscriptions.
func (a *CopyAdmission) Admits(s *State, c *CopySession) bool {
	x := c.built()
	if !s.fitsCopy(x) {
		return false
	}
	need := x.footprint(x.totalBytes())
	if old := s.clients[x.Key]; old != nil {
		if len(x.Subscriptions) <= len(old.Subscriptions) {
			return true
		}
		need = need.plus(old.held, -1)
	}
	g := increase{x.Key, holder{x.Key.Tenant, x.User}, need, true}
	if !s.hasShare(g, &a.pending, a.HeapLimit) {
		return false
	}
	a.pending.add(g.who, need, 1)
	return true
}
