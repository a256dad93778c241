package queue

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// MemoryPoolName is the label of a MemoryPool in metrics and warnings.
const MemoryPoolName = "subscription_state"

// Pressure says how far a tenant is beyond its share of a MemoryPool.
type Pressure uint8

// The levels of Pressure, in ascending order. Other tenants can take a tenant no further than BeyondShare,
// unless the whole broker has no more room for state. For the further levels, spare memory raises the limit.
const (
	WithinShare   Pressure = iota
	BeyondShare            // the tenant has over 1/8 of the limit, and over 15/16 of what others leave
	BeyondCeiling          // the tenant alone has over 3/2 of the limit
	BeyondDouble           // the tenant alone has over twice the limit
	Exhausted              // the tenant alone has over 5/2 of the limit
)

// MemoryPool adds up the subscription state of all replicas on a broker, by tenant. A follower must apply every
// command, so the pool refuses nothing and has no reservations, unlike a pool.Ledger. Leaders read their tenant's
// Pressure, and slow its growth before they propose. A nil MemoryPool has no limit.
type MemoryPool struct {
	limit   int64
	claim   *pool.Claim
	warning *pool.Warning
	used    atomic.Int64
	kept    atomic.Int64                        // bytes of records that desks keep between receives: see keptrecords.go
	peers   atomic.Pointer[map[string]Pressure] // see SetPeerPressures

	mu      sync.Mutex // not taken to charge an account or to read its Pressure
	tenants map[tenancy.Key]*tenantMemory
}

type tenantMemory struct {
	key      tenancy.Key
	used     atomic.Int64
	accounts int // MemoryPool.mu guards it
}

// NewMemoryPool returns a pool of so many bytes, or nil for 0.
func NewMemoryPool(limitBytes int64, logger hclog.Logger) *MemoryPool {
	return NewNamedMemoryPool(MemoryPoolName, limitBytes, logger)
}

// NewNamedMemoryPool is NewMemoryPool for other state that every replica holds. Warnings show the name.
func NewNamedMemoryPool(name string, limitBytes int64, logger hclog.Logger) *MemoryPool {
	if limitBytes <= 0 {
		return nil
	}
	return &MemoryPool{limit: limitBytes, warning: pool.NewWarning(logger, name),
		tenants: map[tenancy.Key]*tenantMemory{}}
}

// DrawOn makes the pool a part of a broker's total. It is called before any use.
func (p *MemoryPool) DrawOn(total *pool.Total) {
	if p != nil {
		p.claim = total.Join(pool.State, p.used.Load)
	}
}

// Usage returns the bytes that are charged, and the limit.
func (p *MemoryPool) Usage() (used, limit int64) {
	if p == nil {
		return 0, 0
	}
	return p.used.Load(), p.limit
}

// Open returns an Account of a topic's tenant, which the caller must close.
func (p *MemoryPool) Open(topic string) *Account {
	if p == nil {
		return nil
	}
	key := tenancy.Of(topic)
	p.mu.Lock()
	defer p.mu.Unlock()
	tenant := p.tenants[key]
	if tenant == nil {
		tenant = &tenantMemory{key: key}
		p.tenants[key] = tenant
	}
	tenant.accounts++
	return &Account{pool: p, tenant: tenant, topic: topic}
}

// OwnPressures returns the levels of the tenants that are beyond their share on this broker, by their topics' prefix.
func (p *MemoryPool) OwnPressures() map[string]Pressure {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	levels := map[string]Pressure{}
	for key, tenant := range p.tenants {
		if level := p.pressureOn(tenant); level > WithinShare {
			levels[key.Prefix()] = level
		}
	}
	return levels
}

// SetPeerPressures replaces the levels that topics have on the brokers of their other replicas. The pool keeps the map.
func (p *MemoryPool) SetPeerPressures(byTopic map[string]Pressure) {
	if p != nil {
		p.peers.Store(&byTopic)
	}
}

// Account is one replica's part of a MemoryPool. It is safe for concurrent use. A nil Account counts nothing, and is
// always WithinShare.
type Account struct {
	pool   *MemoryPool
	tenant *tenantMemory
	topic  string

	mu     sync.Mutex // before the pool's
	bytes  int64
	closed bool
}

// another opens a second Account of the same topic.
func (a *Account) another() *Account {
	if a == nil {
		return nil
	}
	return a.pool.Open(a.topic)
}

// Add charges bytes, or takes a charge back if bytes is negative. It does nothing after Close.
func (a *Account) Add(bytes int64) {
	if a == nil || bytes == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return
	}
	a.add(bytes)
	if bytes > 0 && a.pool.pressureOn(a.tenant) > WithinShare {
		a.pool.warning.Log("tenant", a.tenant.key.Name(), "share", "tenant")
	}
}

func (a *Account) add(bytes int64) {
	a.bytes += bytes
	a.tenant.used.Add(bytes)
	a.pool.used.Add(bytes)
}

// Close takes back all that the Account was charged. It may be called twice.
func (a *Account) Close() {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return
	}
	a.closed = true
	a.add(-a.bytes)
	a.pool.mu.Lock()
	defer a.pool.mu.Unlock()
	a.tenant.accounts--
	if a.tenant.accounts == 0 {
		delete(a.pool.tenants, a.tenant.key)
	}
}

// Pressure returns the level of the Account's tenant, or that of its topic on another broker if that is higher.
// It waits for no other Account.
func (a *Account) Pressure() Pressure {
	if a == nil {
		return WithinShare
	}
	own := a.pool.pressureOn(a.tenant)
	if peers := a.pool.peers.Load(); peers != nil {
		return max(own, (*peers)[a.topic])
	}
	return own
}

// PoolBytes returns the limit of the Account's pool, or 0 if there is none.
func (a *Account) PoolBytes() int64 {
	if a == nil {
		return 0
	}
	return a.pool.limit
}

// HasSpare reports whether a cache may use the Account: the pool is less than half full, and the tenant is under no
// pressure.
func (a *Account) HasSpare() bool {
	return a == nil || a.pool.used.Load() < a.pool.limit/2 && a.Pressure() == WithinShare
}

func (p *MemoryPool) pressureOn(t *tenantMemory) Pressure {
	tenant := t.used.Load()
	return max(p.pressureOfPool(tenant), p.pressureOfTotal(tenant))
}

// pressureOfTotal stops the large tenants of the pool when the broker's total has no more room for state.
func (p *MemoryPool) pressureOfTotal(tenant int64) Pressure {
	used := p.used.Load()
	switch limit := p.claim.Limit(math.MaxInt64, used); {
	case tenant <= p.limit/8: // its least share
	case tenant > limit/4 && used >= limit:
		return Exhausted
	case tenant > limit/8 && tenant/pool.TenantFactor > limit-used:
		return BeyondShare
	}
	return WithinShare
}

func (p *MemoryPool) pressureOfPool(tenant int64) Pressure {
	limit, used := p.limit, p.used.Load()
	raised := max(limit, p.claim.Spare(used)*2/3) // its ceiling is the spare memory
	switch {
	case 2*tenant > 5*raised:
		return Exhausted
	case tenant > 2*raised:
		return BeyondDouble
	case tenant > pool.Ceiling(raised):
		return BeyondCeiling
	case tenant > limit/8 && tenant > pool.TenantFactor*(limit-used):
		return BeyondShare
	}
	return WithinShare
}
