package dispatch

import (
	"hash/fnv"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// A message group belongs to the consumer that got its first message, until a message closes the group, or the
// consumer has ended and settled the group's messages. Proxies keep the same record, and report it to a new home.

// groupID is a hash of a group's name, or 0 for no group. It is part of the peer protocol.
type groupID uint64

func groupOf(m *mq.Message) (id groupID, closes bool) {
	if m.JMS == nil || m.JMS.Group == "" {
		return 0, false
	}
	h := fnv.New64a()
	h.Write([]byte(m.JMS.Group))
	return groupID(max(h.Sum64(), 1)), m.JMS.GroupSequence < 0
}

func inGroup(d mq.Delivery) bool { return d.Message.JMS != nil && d.Message.JMS.Group != "" }

// groupSet holds the groups of one consumer, each with deliveries that may be unsettled.
type groupSet map[groupID][]mq.Token

// note records a delivery.
func (s *groupSet) note(d *mq.Delivery, holds func(mq.Token) bool) {
	id, closes := groupOf(d.Message)
	if id == 0 || closes {
		delete(*s, id)
		return
	}
	if *s == nil {
		*s = groupSet{}
	}
	tokens := (*s)[id]
	if len(tokens) == cap(tokens) {
		tokens = unsettled(tokens, holds)
		tokens = slices.Grow(tokens, len(tokens))
	}
	(*s)[id] = append(tokens, d.Token)
}

func unsettled(tokens []mq.Token, holds func(mq.Token) bool) []mq.Token {
	return slices.DeleteFunc(tokens, func(t mq.Token) bool { return !holds(t) })
}

// dropIdle removes and returns the groups without unsettled messages.
func (s groupSet) dropIdle(holds func(mq.Token) bool) (dropped []groupID) {
	for id, tokens := range s {
		if !slices.ContainsFunc(tokens, holds) {
			delete(s, id)
			dropped = append(dropped, id)
		}
	}
	return dropped
}

func (c *consumer) holds(t mq.Token) bool {
	_, ok := c.held[t]
	return ok
}

func (m *member) holds(t mq.Token) bool {
	_, ok := m.held[t]
	return ok
}

func (c *consumer) noteGroups(deliveries []mq.Delivery) {
	for i := range deliveries {
		if inGroup(deliveries[i]) {
			c.groups.note(&deliveries[i], c.holds)
		}
	}
	if len(c.groups) > groupsMax+len(c.held) {
		c.groups.dropIdle(c.holds)
	}
}

func (c *consumer) copyGroups() groupSet {
	if len(c.groups) == 0 {
		return nil
	}
	out := make(groupSet, len(c.groups))
	for id, tokens := range c.groups {
		out[id] = unsettled(slices.Clone(tokens), c.holds)
	}
	return out
}

// grouping is a home's record of groups.
type grouping struct {
	grouped bool // the queue has had a message with a group
	// owners changes only between Takes, because a plan reads it without the home's mutex.
	owners  map[groupID]*member
	holders map[*member]bool // the members with groups; false until owners has those of the registration
}

func (g *grouping) addHolder(m *member, known bool) {
	if g.holders == nil {
		g.owners, g.holders = map[groupID]*member{}, map[*member]bool{}
	}
	g.grouped, g.holders[m] = true, known
}

func (g *grouping) noteGroup(m *member, d *mq.Delivery) {
	m.groups.note(d, m.holds)
	if id, closes := groupOf(d.Message); closes {
		delete(g.owners, id)
	} else if id != 0 {
		g.addHolder(m, true)
		g.owners[id] = m
	}
}

// updateOwners frees groups, and then accepts the claims of consumers that have attached. Of two claims, the one with
// unsettled messages wins.
func (g *grouping) updateOwners() {
	for m := range g.holders {
		if m.phase == ended || len(m.groups) > groupsMax+len(m.held) {
			for _, id := range m.groups.dropIdle(m.holds) {
				if g.owners[id] == m {
					delete(g.owners, id)
				}
			}
		}
		if len(m.groups) == 0 {
			delete(g.holders, m)
		}
	}
	for m, known := range g.holders {
		if known {
			continue
		}
		g.holders[m] = true
		for id, tokens := range m.groups {
			if g.owners[id] == nil || slices.ContainsFunc(tokens, m.holds) {
				g.owners[id] = m
			}
		}
	}
}
