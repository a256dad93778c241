package registry

import (
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// A tenant's share of the limits. Each broker checks its own copy, so concurrent commands can exceed the share.
const (
	MaxTenantEntries = MaxEntries / 4
	MaxTenantBytes   = MaxBytes / 4
)

// entryBytes is the part of MaxBytes that corresponds to one of MaxEntries.
const entryBytes = MaxBytes / MaxEntries

// StoredWeight is the weight of an entry that is not decoded.
func (e Entry) StoredWeight() int64 { return usage{1, e.size()}.weight() }

// Weight is how much of Follower.Free an entry takes at most.
func (f *Follower) Weight(e Entry) int64 { return usage{1, f.shares.memory(e)}.weight() }

type usage struct{ entries, bytes int }

func (u usage) plus(o usage) usage { return usage{u.entries + o.entries, u.bytes + o.bytes} }

// weight measures by the limit that is nearer, in bytes.
func (u usage) weight() int64 { return int64(max(u.bytes, u.entries*entryBytes)) }

// shares counts the entries of each tenant.
type shares struct {
	decoded func(Entry) int // see Config

	mu       sync.Mutex
	sizes    map[Key]int
	total    usage
	byTenant map[tenancy.Key]usage
}

// memory is what an entry counts against the bytes of a share. It decodes the entry, so call it without mu.
func (s *shares) memory(e Entry) int { return e.size() + s.decoded(e) }

// growth returns what a change adds, given the memory of its entry.
func (s *shares) growth(c Change, memory int) (u usage) {
	if old, exists := s.sizes[c.Key]; exists {
		u = usage{-1, -old}
	}
	if !c.Removed {
		u = u.plus(usage{1, memory})
	}
	return u
}

func (s *shares) apply(c Change) {
	memory := s.memory(c.Entry)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byTenant == nil {
		s.sizes, s.byTenant = map[Key]int{}, map[tenancy.Key]usage{}
	}
	k, growth := tenancy.Of(c.VHost), s.growth(c, memory)
	s.total = s.total.plus(growth)
	s.byTenant[k] = s.byTenant[k].plus(growth)
	if s.byTenant[k].entries == 0 {
		delete(s.byTenant, k)
	}
	if c.Removed {
		delete(s.sizes, c.Key)
	} else {
		s.sizes[c.Key] = memory
	}
}

// fits reports whether an entry fits its tenant's share. With alone, the default tenant is the only one.
func (s *shares) fits(e Entry, alone bool) bool {
	memory := s.memory(e)
	s.mu.Lock()
	defer s.mu.Unlock()
	k, growth := tenancy.Of(e.VHost), s.growth(Change{Entry: e}, memory)
	used, free := s.byTenant[k].plus(growth), MaxBytes-s.total.plus(growth).weight()
	switch {
	case growth.weight() <= 0:
		return true
	case k != tenancy.Default && (used.entries > MaxTenantEntries || used.bytes > MaxTenantBytes):
		return false
	case alone:
		return free >= 0
	}
	return used.weight() <= pool.TenantFactor*free
}

// TenantHasRoom reports whether an entry fitted its tenant's share at the last poll. A replacement that is no larger
// always fits.
func (f *Follower) TenantHasRoom(e Entry) bool {
	return f.shares.fits(e, len(f.route.Metadata.Latest().Tenants) == 0)
}

// Free returns the weight that the registry had left at the last poll, and the weight that a tenant's limit left.
func (f *Follower) Free(k tenancy.Key) (free, tenantFree int64) {
	f.shares.mu.Lock()
	defer f.shares.mu.Unlock()
	free = MaxBytes - f.shares.total.weight()
	if k == tenancy.Default {
		return free, free
	}
	return free, MaxTenantBytes - f.shares.byTenant[k].weight()
}
