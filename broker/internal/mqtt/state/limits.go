package state

import (
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// A class of state has its own budget. Apply enforces the limits, so changing one needs a feature level.
type class int

const (
	sessionBytes class = iota
	retainedBytes
	outboxBytes
	// transientBytes counts a part of sessionBytes again: sessions that end with their connection, and due wills.
	transientBytes
	waitingBytes
	groupCount
)

type usage [groupCount + 1]int

var (
	// largeBudget applies to the default tenant, and again to all others together. Twice its bytes fit a checkpoint.
	largeBudget  = usage{64 << 20, 32 << 20, 16 << 20, 8 << 20, 4 << 20, 1000}
	tenantBudget = usage{16 << 20, 8 << 20, 8 << 20, 2 << 20, 1 << 20, 250}
)

// budgetOf returns the limits of one tenant.
func budgetOf(tenant tenancy.Key) usage {
	if tenant == tenancy.Default {
		return largeBudget
	}
	return tenantBudget
}

// What the parts of the state are charged besides their strings, in bytes.
const (
	sessionOverhead = 96
	messageOverhead = 128
	itemOverhead    = 32
	positionBytes   = 16
	pendingBytes    = 96
)

// MessageBytes is what a message is charged. m may be nil.
func MessageBytes(m *mqtt.Message) int {
	if m == nil {
		return 0
	}
	return messageOverhead + m.Size() + len(m.ClientID)
}

func (s *State) charge(tenant tenancy.Key, c class, n int) {
	u := s.usage[tenant]
	u[c] += n
	if s.usage[tenant] = u; u == (usage{}) {
		delete(s.usage, tenant)
	}
	if tenant != tenancy.Default {
		s.combined[c] += n
	}
}

// fits reports whether n more stay within a percentage of the budget.
func (s *State) fits(tenant tenancy.Key, c class, n, percent int) bool {
	within := func(used, budget usage) bool { return int64(used[c]+n)*100 <= int64(budget[c])*int64(percent) }
	if tenant == tenancy.Default {
		return n <= 0 || within(s.usage[tenant], largeBudget)
	}
	return n <= 0 || within(s.usage[tenant], tenantBudget) && within(s.combined, largeBudget)
}

// ratio returns the used part of the fullest budget that applies to a tenant.
func (s *State) ratio(tenant tenancy.Key, c class) float64 {
	of := func(used, budget usage) float64 { return float64(used[c]) / float64(budget[c]) }
	if tenant == tenancy.Default {
		return of(s.usage[tenant], largeBudget)
	}
	return max(of(s.usage[tenant], tenantBudget), of(s.combined, largeBudget))
}

// New state may fill the session budget up to newPercent, and the will of a returning client up to returningPercent.
// The rest is for messages in flight.
const (
	newPercent       = 75
	returningPercent = 85
)

// admits is for sessions, wills and subscriptions.
func (s *State) admits(tenant tenancy.Key, n int) bool {
	return s.fits(tenant, sessionBytes, n, newPercent)
}

// admitsClaim is like admits, but stored sessions can lock out neither their own clients nor those that store nothing.
// old is the client's session, or nil.
func (s *State) admitsClaim(t *Terms, old *Session) bool {
	tenant, growth := t.Key.Tenant, t.growth(old)
	switch {
	case t.Expiry == 0:
		return s.admits(tenant, growth) || s.fits(tenant, transientBytes, growth, 100)
	case old != nil && old.Expiry > 0:
		return s.fits(tenant, sessionBytes, growth, returningPercent)
	}
	return s.admits(tenant, t.bytes())
}
