package pool

import "github.com/flotilla-log/flotilla/broker/internal/tenancy"

// Holder is who is charged for a part of a pool. C identifies a connection. User counts only together with Connection.
type Holder[C comparable] struct {
	Tenant     tenancy.Key
	User       string
	Connection C
}

func (h Holder[C]) connected() bool {
	var none C
	return h.Connection != none
}

// A holder may have this many times what it leaves free. Alone, a connection thus gets 3/4 of a pool, a user 7/8 and a
// tenant 15/16, and each leaves room for the next.
const (
	connectionFactor = 3
	UserFactor       = 7
	TenantFactor     = 15
)

// Shares counts the bytes of a pool by holder. The zero value is empty. It is not safe for concurrent use.
type Shares[C comparable] struct {
	total       int64
	tenants     map[tenancy.Key]int64
	users       map[user]int64
	connections map[C]int64
}

type user struct {
	tenant tenancy.Key
	name   string
}

// Add charges bytes to a holder, or takes a charge back if bytes is negative.
func (s *Shares[C]) Add(h Holder[C], bytes int64) {
	if s.tenants == nil {
		s.tenants, s.users, s.connections = map[tenancy.Key]int64{}, map[user]int64{}, map[C]int64{}
	}
	s.total += bytes
	addTo(s.tenants, h.Tenant, bytes)
	if h.connected() {
		addTo(s.users, user{h.Tenant, h.User}, bytes)
		addTo(s.connections, h.Connection, bytes)
	}
}

func addTo[K comparable](sums map[K]int64, key K, n int64) {
	if sum := sums[key] + n; sum == 0 {
		delete(sums, key)
	} else {
		sums[key] = sum
	}
}

// Total returns the bytes of all holders.
func (s *Shares[C]) Total() int64 { return s.total }

// OfTenant returns the bytes of a tenant.
func (s *Shares[C]) OfTenant(k tenancy.Key) int64 { return s.tenants[k] }

// Exceeded returns whose share has no room for more bytes: "tenant", "user", "connection" or "". The pool has free
// bytes, of which a fixed limit may leave the holder's tenant only tenantFree.
func (s *Shares[C]) Exceeded(h Holder[C], bytes, free, tenantFree int64) string {
	switch left := min(free, tenantFree) - bytes; {
	case left < 0, s.tenants[h.Tenant]+bytes > TenantFactor*(free-bytes):
		return "tenant"
	case !h.connected():
	case s.users[user{h.Tenant, h.User}]+bytes > UserFactor*left:
		return "user"
	case s.connections[h.Connection]+bytes > connectionFactor*left:
		return "connection"
	}
	return ""
}
