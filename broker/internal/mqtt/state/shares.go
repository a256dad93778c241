package state

import (
	"maps"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// The budgets in limits.go are per tenant, and count far less than sessions take on the heap. The leader therefore also
// holds stored sessions to shares of its memory, and each user to a share of its tenant's budget. It decides before it
// proposes, so that no outcome depends on a broker's memory limit.

// What the parts of a session take on the heap beyond their charge, in bytes. A map's first entry allocates room for
// eight. TestWorstShapes compares the sums with the heap.
const (
	sessionExtra      = 512
	firstEntryExtra   = 512
	subscriptionExtra = 256
	flightExtra       = 128
	inboundExtra      = 24
)

// holder is a user of a tenant.
type holder struct {
	tenant tenancy.Key
	user   string
}

// size is in bytes.
type size struct {
	counted int64 // towards the budget
	live    int64 // the part of counted that is for wills and for sessions that end with their connection
	heap    int64 // an estimate, for stored sessions only: the limit on connections bounds the others
}

// sizeOf returns the size of n counted bytes of a session. In a stored session, will of them are for the will, and they
// take extra bytes more on the heap.
func sizeOf(t *Terms, n, will, extra int) size {
	if t.Expiry == 0 {
		return size{counted: int64(n), live: int64(n)}
	}
	return size{counted: int64(n), live: int64(will), heap: int64(n + extra)}
}

func (n size) plus(other size, sign int64) size {
	return size{n.counted + sign*other.counted, n.live + sign*other.live, n.heap + sign*other.heap}
}

// holdings sums the sessions.
type holdings struct {
	byUser   map[holder]size
	byTenant pool.Shares[struct{}] // of the heap
}

func (h *holdings) add(who holder, n size, sign int64) {
	if n == (size{}) {
		return
	}
	h.byTenant.Add(pool.Holder[struct{}]{Tenant: who.tenant}, sign*n.heap)
	sum := h.byUser[who].plus(n, sign)
	if sum == (size{}) {
		delete(h.byUser, who)
	} else {
		put(&h.byUser, who, sum)
	}
}

// hold replaces a session's part of the holdings.
func (s *State) hold(x *Session, exists bool) {
	s.held.add(x.holder, x.held, -1)
	x.holder, x.held = holder{x.Key.Tenant, x.User}, size{}
	if exists {
		x.held = x.footprint(x.charged)
	}
	s.held.add(x.holder, x.held, 1)
}

// footprint returns the size of a session that is charged some bytes.
func (x *Session) footprint(charged int) size {
	extra := sessionExtra + entriesExtra(len(x.Subscriptions), subscriptionExtra) +
		entriesExtra(len(x.Flights), flightExtra) + len(x.Inbound)*inboundExtra
	return sizeOf(&x.Terms, charged, MessageBytes(x.Will), extra)
}

func entriesExtra(entries, each int) int { return min(entries, 1)*firstEntryExtra + entries*each }

// shrink gives back the memory of removed entries, which a Go map keeps.
func (x *Session) shrink() {
	x.Subscriptions, x.Flights, x.Inbound = copyOf(x.Subscriptions), copyOf(x.Flights), copyOf(x.Inbound)
}

func copyOf[K comparable, V any](m map[K]V) map[K]V {
	if m == nil {
		return nil
	}
	return maps.Collect(maps.All(m))
}

// HeapBytes estimates the memory of the stored sessions.
func (s *State) HeapBytes() int64 { return s.held.byTenant.Total() }

// Refuse takes the place of a Claim, Subscribe or Publish that would exceed a share. It needs feature.MQTTOrder.
type Refuse struct{ Client Key }

func (c *Refuse) apply(s step) Outcome {
	s.dequeue(c.Client, s.conn)
	return Full
}

// Admit returns the commands to propose for a batch: a Refuse replaces each Claim, Subscribe or Publish whose growth
// would exceed a share. heapLimit is for all stored sessions; 0 means none. refused is called with the user of each.
func (s *State) Admit(b *Batch, heapLimit int64, refused func(tenancy.Key, string)) []Command {
	admitted := make([]Command, len(b.Commands))
	var pending holdings
	var retaining map[holder]int
	for i, c := range b.Commands {
		admitted[i] = c
		if p, ok := c.Change.(*OrderedPublish); ok {
			x := s.SessionOf(Conn{b.Lease, c.Conn})
			if x != nil && !s.admitsPublish(x, &p.Publish, &retaining, heapLimit) {
				admitted[i].Change = &Refuse{Client: x.Key}
				refused(x.Key.Tenant, x.User)
			}
			continue
		}
		g := s.growthOf(Conn{b.Lease, c.Conn}, c.Change)
		if g.need.counted <= 0 {
			continue
		}
		if s.hasShare(g, &pending, heapLimit) {
			pending.add(g.who, g.need, 1)
			continue
		}
		admitted[i].Change = &Refuse{Client: g.client}
		refused(g.who.tenant, g.who.user)
	}
	return admitted
}

// increase is what a change adds to a user's sessions.
type increase struct {
	client Key
	who    holder
	need   size
	stores bool // the change adds a stored session, or a subscription to one
}

// growthOf returns what a change adds. A returning client adds only the growth of its will, which may be negative.
func (s *State) growthOf(conn Conn, change Change) increase {
	switch c := change.(type) {
	case *Claim:
		old, who := s.clients[c.Key], holder{c.Key.Tenant, c.User}
		if !c.mayUse(old) {
			break
		}
		if c.Expiry > 0 && (old == nil || old.Expiry == 0) {
			return increase{c.Key, who, sizeOf(&c.Terms, c.bytes(), MessageBytes(c.Will), sessionExtra), true}
		}
		n := c.growth(old)
		return increase{c.Key, who, sizeOf(&c.Terms, n, n, 0), false}
	case *Subscribe:
		x := s.SessionOf(conn)
		if x == nil {
			break
		}
		if _, exists := x.Subscriptions[c.Filter]; !exists {
			extra := entriesExtra(len(x.Subscriptions)+1, subscriptionExtra) -
				entriesExtra(len(x.Subscriptions), subscriptionExtra)
			return increase{x.Key, x.holder, sizeOf(&x.Terms, c.bytes(), 0, extra), x.Expiry > 0}
		}
	}
	return increase{}
}

// liveReserveDivisor gives the part of the budget that each user may have in wills and in sessions that end with their
// connection, whatever its share is.
const liveReserveDivisor = 32

// hasShare lets a small user of a small tenant pass even if the memory is full, as it can be after an upgrade.
//
// A user whose stored sessions fill its share must still be able to connect. Growth that stores no session or
// subscription may therefore use the user's reserve, or a third of what the share leaves free. That still
// keeps the user below the share of its tenant.
func (s *State) hasShare(g increase, pending *holdings, heapLimit int64) bool {
	who, budget := g.who, budgetOf(g.who.tenant)[sessionBytes]
	added := pending.byUser[who].plus(g.need, 1)
	user := s.held.byUser[who].plus(added, 1)
	var userFactor, tenantFactor int64 = pool.UserFactor, pool.TenantFactor
	if !g.stores {
		if user.live <= int64(budget/liveReserveDivisor) {
			return true
		}
		userFactor, tenantFactor = (3*userFactor+1)/2, (3*tenantFactor+1)/2
	}
	left := int64(budget/100*newPercent-s.usage[who.tenant][sessionBytes]) - added.counted
	if who.user != "" && user.counted > userFactor*left {
		return false
	}
	if heapLimit == 0 || g.need.heap == 0 {
		return true
	}
	tenant := s.held.byTenant.OfTenant(who.tenant) + pending.byTenant.OfTenant(who.tenant) + g.need.heap
	free := max(heapLimit-s.HeapBytes()-pending.byTenant.Total()-g.need.heap, heapLimit/16-tenant)
	return tenant <= tenantFactor*free && (who.user == "" || user.heap <= userFactor*free)
}
