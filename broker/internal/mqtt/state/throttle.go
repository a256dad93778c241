package state

import "github.com/flotilla-log/flotilla/broker/internal/base/pool"

// Messages in flight grow a stored session after it was admitted. They have the room between the limits of shares.go
// and a higher ceiling. A user that has its share of that room is throttled: its sessions go on with few messages in
// flight. Refusing a delivery would end the connection, and with it the acknowledgements that free the memory.

// ThrottledInFlight is how many messages a throttled session may have in flight, in each direction.
const ThrottledInFlight = 8

// Throttles reports whether the user of a stored session has used up its share for messages in flight. heapLimit is as
// in Admit.
func (s *State) Throttles(x *Session, heapLimit int64) bool {
	if x.Expiry == 0 {
		return false
	}
	who, user := x.holder, s.held.byUser[x.holder]
	left := int64(budgetOf(who.tenant)[sessionBytes] - s.usage[who.tenant][sessionBytes])
	if who.user != "" && user.counted > pool.UserFactor*left {
		return true
	}
	if heapLimit == 0 {
		return false
	}
	tenant := s.held.byTenant.OfTenant(who.tenant)
	free := max(pool.Ceiling(heapLimit)-s.HeapBytes(), heapLimit/16-tenant)
	return tenant > pool.TenantFactor*free || who.user != "" && user.heap > pool.UserFactor*free
}

// admitsPublish holds a user to its shares of the retained store and of messages in flight. pending has the retained
// bytes of the batch's earlier commands.
func (s *State) admitsPublish(x *Session, c *Publish, pending *map[holder]int, heapLimit int64) bool {
	if _, repeated := x.Inbound[c.PacketID]; repeated {
		return true
	}
	if c.PacketID != 0 && len(x.Inbound) >= ThrottledInFlight && s.Throttles(x, heapLimit) {
		return false
	}
	who, growth := x.holder, s.retainedGrowth(x.Key.Tenant, c.Message)
	if who.user == "" || growth <= 0 {
		return true
	}
	added := (*pending)[who] + growth
	left := budgetOf(who.tenant)[retainedBytes] - s.usage[who.tenant][retainedBytes] - added
	if s.retainedBy[who]+added > pool.UserFactor*left {
		return false
	}
	put(pending, who, added)
	return true
}
