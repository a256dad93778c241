package registry

import (
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// A tenant's share of the limits. Each broker checks its own copy, so concurrent commands can exceed the share.
const (
	MaxTenantEntries = MaxEntries / 4
	MaxTenantBytes   = MaxBytes / 4
)

// shares counts the entries of all tenants but the default one.
type shares struct {
	mu       sync.Mutex
	byTenant map[tenancy.Key]share
}

type share struct {
	sizes map[Key]int
	bytes int
}

func (s *shares) apply(c Change) {
	k := tenancy.Of(c.VHost)
	if k == tenancy.Default {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byTenant == nil {
		s.byTenant = map[tenancy.Key]share{}
	}
	used := s.byTenant[k]
	if used.sizes == nil {
		used.sizes = map[Key]int{}
	}
	used.bytes -= used.sizes[c.Key]
	if delete(used.sizes, c.Key); !c.Removed {
		used.sizes[c.Key] = c.size()
		used.bytes += c.size()
	}
	if s.byTenant[k] = used; len(used.sizes) == 0 {
		delete(s.byTenant, k)
	}
}

// TenantHasRoom reports whether an entry fitted its tenant's share at the last poll. A replacement that is no larger
// always fits.
func (f *Follower) TenantHasRoom(e Entry) bool {
	f.shares.mu.Lock()
	defer f.shares.mu.Unlock()
	used := f.shares.byTenant[tenancy.Of(e.VHost)]
	old, replaces := used.sizes[e.Key]
	return (replaces || len(used.sizes) < MaxTenantEntries) && used.bytes-old+e.size() <= max(MaxTenantBytes, used.bytes)
}
