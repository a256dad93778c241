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
	groupCount
)

type usage [groupCount + 1]int

var (
	// largeBudget applies to the default tenant, and again to all others together. Twice its bytes fit a checkpoint.
	largeBudget  = usage{64 << 20, 32 << 20, 16 << 20, 1000}
	tenantBudget = usage{16 << 20, 8 << 20, 8 << 20, 250}
)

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

// admits is for sessions, wills and subscriptions. They leave a quarter of the budget to messages in flight.
func (s *State) admits(tenant tenancy.Key, n int) bool { return s.fits(tenant, sessionBytes, n, 75) }
