package group

import (
	"context"
	"maps"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
)

// What groups take on the leader's heap beyond the estimates in state.go, which cannot change. Most of it is maps,
// whose first entry allocates room for eight. TestWorstShapes compares the sums with the heap.
const (
	groupExtra   = 768
	memberExtra  = 384
	pendingExtra = 192
	topicExtra   = 384
	offsetExtra  = 32
	txnExtra     = 896
	ownerExtra   = 48
)

// memoryPool names the pool in errors, warnings and metrics.
const memoryPool = "groups"

// newLedger returns the pool of a term. Each group counts as so many bytes that GroupsMax of them fill it.
func (c *Coordinator) newLedger() *pool.Ledger {
	limit := c.settings.StateBytesMax
	if c.cfg.MemoryBytes != nil {
		limit = min(limit, c.cfg.MemoryBytes())
	}
	l := pool.NewLedger(memoryPool, limit, limit/int64(c.settings.GroupsMax), pool.NewWarning(c.logger, memoryPool))
	l.Room = c.cfg.MemoryRoom
	return l
}

// Memory returns the bytes that the groups are charged, and their limit. Both are 0 unless the coordinator serves.
func (c *Coordinator) Memory() (used, limit int64) {
	t, err := c.lead()
	if err != nil {
		return 0, 0
	}
	usage := t.ledger.Usage()
	used, limit = t.machine.tombstoneMemory()
	return usage.Used + used, usage.Limit + limit
}

// Waiting returns the bytes of the events that wait to be proposed, and their limit. Both are 0 unless the coordinator
// serves.
func (c *Coordinator) Waiting() (used, limit int64) {
	t, err := c.lead()
	if err != nil {
		return 0, 0
	}
	return t.queue.Usage()
}

// chargeTo keeps a ledger up to date with all groups. nil ends that.
func (m *Machine) chargeTo(l *pool.Ledger) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ledger = l
	if l == nil {
		return
	}
	for id, g := range m.groups {
		l.Inherit(id, g.heap())
	}
}

// reserve makes room for an event until release is called. An event that adds nothing always passes.
func (t *term) reserve(ctx context.Context, ev Event) (release func(), err error) {
	var need int64
	t.machine.view(ev.groupID(), func(g *group) {
		if g != nil {
			need = g.growth(ev)
		} else if creates(ev) {
			need = newGroupGrowth(ev, t.machine.logs.of(ev.groupID()))
		}
	})
	return t.ledger.Reserve(ctx, ev.groupID(), need)
}

// heap estimates the group's real memory in bytes. Unlike bytes, it may differ between releases.
func (g *group) heap() int64 {
	extra := groupExtra + len(g.id) + len(g.protocolType) + len(g.protocol) + pendingExtra*len(g.pending) +
		topicExtra*len(g.offsets) + offsetExtra*g.offsetCount + txnExtra*len(g.txns)
	return g.bytes() + g.memberExtra + g.logBytes() + int64(extra)
}

func (m *member) heap() int64 { return m.bytes() + m.extra() }

// extra includes the partitions of the member's target that it has yet to take, so that taking them needs no room.
func (m *member) extra() int64 {
	held := len(m.parts) + len(m.revoking)
	coming := max(len(m.target)-held, 0)
	names := namesBytes(m.target) + max(namesBytes(m.parts)+namesBytes(m.revoking), namesBytes(m.target))
	return int64(memberExtra + partBytes*coming + ownerExtra*(held+coming) + names)
}

// namesBytes counts each topic once, because its partitions share the name.
func namesBytes(parts []part) (n int) {
	for i := range parts {
		if i == 0 || parts[i].Topic != parts[i-1].Topic {
			n += len(parts[i].Topic)
		}
	}
	return n
}

// removedBytes is about what a removed entry goes on taking in its map.
const removedBytes = 64

// shrink copies the group's maps when removed entries take much room in them. A Go map never gives memory back.
func (g *group) shrink() {
	entries := len(g.members) + len(g.pending) + len(g.owners) + len(g.txns)
	g.removed += max(g.entries-entries, 0)
	g.entries = entries
	if int64(g.removed)*removedBytes < g.heap()/2 {
		return
	}
	g.removed = 0
	g.members, g.static, g.pending, g.owners = copyOf(g.members), copyOf(g.static), copyOf(g.pending), copyOf(g.owners)
	g.offsets, g.txns = copyOf(g.offsets), copyOf(g.txns)
	for topic, offsets := range g.offsets {
		g.offsets[topic] = copyOf(offsets)
	}
	for _, t := range g.txns {
		t.offsets = copyOf(t.offsets)
	}
}

// copyOf differs from maps.Clone in that it does not keep the capacity.
func copyOf[K comparable, V any](m map[K]V) map[K]V { return maps.Collect(maps.All(m)) }
