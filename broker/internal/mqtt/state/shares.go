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
	flightExtra       = 96
)

// holder is a user of a tenant.
type holder struct {
	tenant tenancy.Key
	user   string
}

// size has the bytes that count towards the budget, and an estimate of the heap.
type size struct{ counted, heap int64 }

// holdings sums the stored sessions.
type holdings struct {
	byUser   map[holder]size
	byTenant pool.Shares[struct{}] // of the heap
}

func (h *holdings) add(who holder, n size, sign int64) {
	if n == (size{}) {
		return
	}
	h.byTenant.Add(pool.Holder[struct{}]{Tenant: who.tenant}, sign*n.heap)
	sum := h.byUser[who]
	sum = size{sum.counted + sign*n.counted, sum.heap + sign*n.heap}
	if sum == (size{}) {
		delete(h.byUser, who)
	} else {
		put(&h.byUser, who, sum)
	}
}

// hold replaces a session's part of the holdings. The limit on connections bounds sessions that end with theirs.
func (s *State) hold(x *Session, stored bool) {
	s.held.add(x.holder, x.held, -1)
	x.holder, x.held = holder{x.Key.Tenant, x.User}, size{}
	if stored {
		extra := sessionExtra + entriesExtra(len(x.Subscriptions), subscriptionExtra) +
			entriesExtra(len(x.Flights), flightExtra)
		x.held = size{int64(x.charged), int64(x.charged + extra)}
	}
	s.held.add(x.holder, x.held, 1)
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

// Refuse takes the place of a Claim or Subscribe that would exceed a share. It needs feature.MQTTOrder.
type Refuse struct{ Client Key }

func (c *Refuse) apply(s step) Outcome {
	s.dequeue(c.Client, s.conn)
	return Full
}

// Admit returns the commands to propose for a batch: a Refuse replaces each new stored session or subscription that
// would exceed a share. heapLimit is for all stored sessions; 0 means none. refused is called with the user of each.
func (s *State) Admit(b *Batch, heapLimit int64, refused func(tenancy.Key, string)) []Command {
	admitted := make([]Command, len(b.Commands))
	var pending holdings
	for i, c := range b.Commands {
		admitted[i] = c
		client, who, need := s.growthOf(Conn{b.Lease, c.Conn}, c.Change)
		if need == (size{}) || s.hasShare(who, need, &pending, heapLimit) {
			pending.add(who, need, 1)
			continue
		}
		admitted[i].Change = &Refuse{Client: client}
		refused(who.tenant, who.user)
	}
	return admitted
}

// growthOf returns what a change adds to the stored sessions. Returning clients and their subscriptions add nothing.
func (s *State) growthOf(conn Conn, change Change) (client Key, who holder, need size) {
	switch c := change.(type) {
	case *Claim:
		if old := s.clients[c.Key]; c.Expiry > 0 && (old == nil || old.Expiry == 0) {
			return c.Key, holder{c.Key.Tenant, c.User}, size{int64(c.bytes()), int64(c.bytes() + sessionExtra)}
		}
	case *Subscribe:
		x := s.SessionOf(conn)
		if x == nil || x.Expiry == 0 {
			break
		}
		if _, exists := x.Subscriptions[c.Filter]; !exists {
			extra := entriesExtra(len(x.Subscriptions)+1, subscriptionExtra) -
				entriesExtra(len(x.Subscriptions), subscriptionExtra)
			return x.Key, x.holder, size{int64(c.bytes()), int64(c.bytes() + extra)}
		}
	}
	return Key{}, holder{}, size{}
}

// hasShare lets a small user of a small tenant pass even if the memory is full, as it can be after an upgrade.
func (s *State) hasShare(who holder, need size, pending *holdings, heapLimit int64) bool {
	counted := s.held.byUser[who].counted + pending.byUser[who].counted + need.counted
	budget := tenantBudget[sessionBytes]
	if who.tenant == tenancy.Default {
		budget = largeBudget[sessionBytes]
	}
	left := int64(budget/100*newPercent-s.usage[who.tenant][sessionBytes]) - pending.byUser[who].counted - need.counted
	if who.user != "" && counted > pool.UserFactor*left {
		return false
	}
	if heapLimit == 0 {
		return true
	}
	user := s.held.byUser[who].heap + pending.byUser[who].heap + need.heap
	tenant := s.held.byTenant.OfTenant(who.tenant) + pending.byTenant.OfTenant(who.tenant) + need.heap
	free := max(heapLimit-s.HeapBytes()-pending.byTenant.Total()-need.heap, heapLimit/16-tenant)
	return tenant <= pool.TenantFactor*free && (who.user == "" || user <= pool.UserFactor*free)
}
