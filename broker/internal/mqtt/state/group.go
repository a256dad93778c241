package state

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
)

// Bounds on the unsettled messages of a shared subscription.
const (
	memberWindow = 256
	groupWindow  = 4096
)

// Group is a shared subscription. It exists while a session has its filter, or while it follows a mirror.
type Group struct {
	ID  uint64
	Key Key
	// Positions has the offsets before which all messages are settled or in Pending.
	Positions Positions
	// Pending has the connection that is to deliver each message, or none if it has ended or declined.
	Pending map[Ref]Conn
	// Mirror names the link that the group follows, or is empty. See mirrored.go.
	Mirror string

	members map[uint64]*Session
	held    map[Conn]int // counts Pending
}

// Share is one message of a group.
type Share struct {
	Group uint64
	Ref   Ref
}

func isShared(name string) bool {
	share, _ := filter.SplitShared(name)
	return share != ""
}

// join returns false if there are too many groups. It ignores a subscription that is not shared.
func (s *State) join(x *Session, sub Subscription) bool {
	if !isShared(sub.Filter) {
		return true
	}
	key := Key{x.Key.Tenant, sub.Filter}
	g := s.shares[key]
	if g == nil {
		if !s.fits(key.Tenant, groupCount, 1, 100) {
			return false
		}
		g = &Group{ID: s.newID(), Key: key, Positions: Positions{}}
		g.Positions.Advance(sub.Since)
		s.Groups[g.ID], s.shares[key] = g, g
		s.charge(key.Tenant, groupCount, 1)
	}
	if sub.Since.Named() && !g.Positions.Named() {
		g.Positions.Advance(sub.Since)
	}
	put(&g.members, x.ID, x)
	s.touch(GroupItem, key)
	return true
}

func (s *State) leave(x *Session, name string) {
	g := s.shares[Key{x.Key.Tenant, name}]
	if g == nil {
		return
	}
	delete(g.members, x.ID)
	s.touch(GroupItem, g.Key)
	if len(g.members) == 0 && g.Mirror == "" {
		s.endGroup(g)
	}
}

func (s *State) endGroup(g *Group) {
	delete(s.Groups, g.ID)
	delete(s.shares, g.Key)
	s.charge(g.Key.Tenant, groupCount, -1)
	s.charge(g.Key.Tenant, sessionBytes, -pendingBytes*len(g.Pending))
}

// Connected counts the members that have a connection.
func (g *Group) Connected() (n int64) {
	for _, x := range g.members {
		if x.Owner != (Conn{}) {
			n++
		}
	}
	return n
}

// Persistent reports whether the session of some member outlasts its connection.
func (g *Group) Persistent() bool {
	for _, x := range g.members {
		if x.Expiry > 0 {
			return true
		}
	}
	return false
}

func (g *Group) count(c Conn, n int) {
	if put(&g.held, c, g.held[c]+n); g.held[c] == 0 {
		delete(g.held, c)
	}
}

func (g *Group) hold(ref Ref, c Conn) {
	if old, ok := g.Pending[ref]; ok {
		g.count(old, -1)
	}
	put(&g.Pending, ref, c)
	g.count(c, 1)
}

func (g *Group) heldBy(c Conn) (refs []Ref) {
	if g.held[c] == 0 {
		return nil
	}
	for ref, holder := range g.Pending {
		if holder == c {
			refs = append(refs, ref)
		}
	}
	slices.SortFunc(refs, Ref.Compare)
	return refs
}

func (g *Group) takeBack(c Conn) {
	for _, ref := range g.heldBy(c) {
		g.hold(ref, Conn{})
	}
}

// Returned lists the messages that need another member, in order.
func (g *Group) Returned() []Ref { return g.heldBy(Conn{}) }

// holds accepts a nil group.
func (g *Group) holds(c Conn, ref Ref) bool {
	if g == nil {
		return false
	}
	holder, pending := g.Pending[ref]
	return pending && holder == c
}

func (s *State) settle(c Conn, share Share) {
	if g := s.Groups[share.Group]; g.holds(c, share.Ref) {
		delete(g.Pending, share.Ref)
		g.count(c, -1)
		s.touch(GroupItem, g.Key)
		s.charge(g.Key.Tenant, sessionBytes, -pendingBytes)
	}
}

// Credit returns how many more messages each connected member takes, and how many new ones the group takes.
func (s *State) Credit(g *Group) (members map[Conn]int, total int) {
	for _, x := range g.members {
		if n := min(x.ReceiveMaximum, memberWindow) - g.held[x.Owner]; n > 0 && x.Owner != (Conn{}) {
			put(&members, x.Owner, n)
		}
	}
	if total = groupWindow - len(g.Pending); !s.fits(g.Key.Tenant, sessionBytes, total*pendingBytes, 90) {
		total = 0
	}
	return members, total
}

// Assign gives a member a group's next message, or a returned one.
type Assign struct {
	Share
	To Conn
}

func (c *Assign) apply(s step) Outcome {
	g := s.Groups[c.Group]
	if g == nil || g.Mirror != "" {
		return Done
	}
	holder, pending := g.Pending[c.Ref]
	if holder != (Conn{}) || !pending && c.Ref.Offset < g.Positions[c.Ref.Partition] {
		return Present
	}
	if !pending {
		g.Positions[c.Ref.Partition] = c.Ref.Offset + 1
		s.charge(g.Key.Tenant, sessionBytes, pendingBytes)
	}
	if x := s.SessionOf(c.To); x != nil && g.members[x.ID] != nil {
		options := x.Subscriptions[g.Key.Name].Subscription
		holder, options.Filter = c.To, ""
		s.notify(c.To.Lease, Event{Kind: Assigned, Conn: c.To.Number, ID: g.ID, Ref: c.Ref, Options: options})
	}
	g.hold(c.Ref, holder)
	s.touch(GroupItem, g.Key)
	return Done
}

// Decline returns a message that a member may not read to its group.
type Decline struct{ Share }

func (c *Decline) apply(s step) Outcome {
	if g := s.Groups[c.Group]; g.holds(s.conn, c.Ref) {
		g.hold(c.Ref, Conn{})
	}
	return Done
}

// Unwanted reports whether no member is left for a message that some connections have declined. A connection also
// answers for the offline members of its user.
func (g *Group) Unwanted(declined map[Conn]bool) bool {
	users := map[string]bool{}
	for _, x := range g.members {
		if declined[x.Owner] {
			users[x.User] = true
		} else if x.Owner != (Conn{}) {
			return false
		}
	}
	for _, x := range g.members {
		if !users[x.User] {
			return false
		}
	}
	return true
}

// Discard settles a returned message that no member may read.
type Discard struct{ Share }

func (c *Discard) apply(s step) Outcome {
	if g := s.Groups[c.Group]; g != nil && g.Mirror == "" {
		s.settle(Conn{}, c.Share)
	}
	return Done
}

// Skip advances a group past records that its filter does not match.
type Skip struct {
	Group uint64
	To    Positions
}

func (c *Skip) apply(s step) Outcome {
	if g := s.Groups[c.Group]; g != nil && g.Mirror == "" {
		g.Positions.Advance(c.To)
		s.touch(GroupItem, g.Key)
	}
	return Done
}
