package group

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pool"
)

// What groups take on the heap beyond the estimates in state.go, which cannot change. Most of it is maps, whose first
// entry allocates room for eight. TestWorstShapes compares the sums with the heap.
const (
	groupExtra   = 512
	memberExtra  = 256
	pendingExtra = 192
	topicExtra   = 384
	offsetExtra  = 32
	txnExtra     = 896
	partExtra    = 32
)

// ChargeTo counts the coordinator's state against the broker's memory for groups, and holds each tenant to its share.
// It must be called before the machine is used.
func (c *Coordinator) ChargeTo(p *pool.Replicated) {
	c.cfg.Machine.memory = pool.Join(p, c.cfg.Machine, int64(c.settings.GroupsMax), c.settings.StateBytesMax)
}

// charge replaces a group's charge. The caller holds mu.
func (m *Machine) charge(g *group, size pool.Size) {
	m.memory.Add(g.id, size.Minus(g.charged))
	g.charged = size
}

func (g *group) size() pool.Size {
	extra := groupExtra + len(g.protocolType) + len(g.protocol) + pendingExtra*len(g.pending) +
		topicExtra*len(g.offsets) + offsetExtra*g.offsetCount + txnExtra*len(g.txns)
	return pool.Size{Items: 1, Counted: g.bytes(), Heap: g.bytes() + int64(extra+g.memberExtra)}
}

func (m *member) extra() int {
	return memberExtra + partsExtra(m.parts) + partsExtra(m.revoking) + partsExtra(m.target)
}

func partsExtra(parts []part) (n int) {
	for i := range parts {
		n += partExtra
		if i == 0 || parts[i].Topic != parts[i-1].Topic { // the partitions of a topic share its name
			n += len(parts[i].Topic)
		}
	}
	return n
}

// reserve makes room for an event until release is called. An event that adds nothing always passes, so that existing
// members keep working and committing at the limit.
func (m *Machine) reserve(ev Event) (release func(), err error) {
	var need int
	var isNew bool
	if k := ev.kind(); creates(ev) || k == kindSync || k == kindTarget {
		m.view(ev.groupID(), func(g *group) {
			if g == nil {
				g, isNew = &group{}, true
			}
			need = g.growth(ev)
		})
	}
	if isNew && need > 0 {
		need += groupBytes + groupExtra + len(ev.groupID())
	}
	return m.memory.Reserve(ev.groupID(), int64(need), isNew)
}

// growth estimates the bytes that an event adds to the group.
func (g *group) growth(ev Event) int {
	switch e := ev.(type) {
	case *Join:
		m, n := g.sender(e.MemberID, e.InstanceID)
		return n + protocolsBytes(e.Protocols) - protocolsBytes(m.protocols)
	case *Heartbeat:
		return g.heartbeatGrowth(e)
	case *Sync:
		return g.syncGrowth(e)
	case *Target:
		return g.targetGrowth(e)
	case *Commit:
		return g.offsetsGrowth(e.Offsets)
	case *SetOffsets:
		return g.offsetsGrowth(e.Offsets)
	case *TxnCommit: // its offsets wait beside the committed ones
		return txnBytes + txnExtra + new(group).offsetsGrowth(e.Offsets)
	}
	return 0
}

// sender returns the member that an event comes from. For a new member, it returns an empty one and its bytes.
func (g *group) sender(id, instanceID string) (m *member, bytes int) {
	for _, known := range []string{id, g.static[instanceID]} {
		if m := g.members[known]; m != nil {
			return m, 0
		}
	}
	return &member{}, memberBytes + memberExtra + 2*len(id) + 2*len(instanceID)
}

func (g *group) heartbeatGrowth(e *Heartbeat) int {
	if e.Epoch < 0 {
		return 0
	}
	m, n := g.sender(e.MemberID, e.InstanceID)
	if e.Topics != nil {
		n += int(topicsBytes(e.Topics) - topicsBytes(m.topics))
	}
	if e.Regex != nil {
		n += len(*e.Regex) - len(m.regex)
	}
	return n
}

func (g *group) syncGrowth(e *Sync) (n int) {
	for _, a := range e.Assignments {
		n += len(a.Assignment)
	}
	for _, m := range g.members {
		n -= len(m.assignment)
	}
	return n
}

// targetGrowth counts each partition twice, because members copy their targets.
func (g *group) targetGrowth(e *Target) (n int) {
	for _, a := range e.Assignments {
		for i, p := range a.Partitions {
			n += partBytes + partExtra
			if i == 0 || p.Topic != a.Partitions[i-1].Topic {
				n += len(p.Topic)
			}
		}
	}
	for _, m := range g.members {
		n -= partBytes*len(m.target) + partsExtra(m.target)
	}
	return 2 * n
}

func (g *group) offsetsGrowth(offsets []api.OffsetCommit) (n int) {
	lastNew := ""
	for _, o := range offsets {
		if o.Offset < 0 {
			continue
		}
		old, exists := g.offset(o.TopicPartition)
		n += len(o.Metadata) - len(old.metadata)
		if exists {
			continue
		}
		n += offsetBytes + offsetExtra
		if g.offsets[o.Topic] == nil && o.Topic != lastNew {
			n += topicBytes + topicExtra + len(o.Topic)
			lastNew = o.Topic
		}
	}
	return n
}
