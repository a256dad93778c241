package sessions

import (
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const storedPool = "mqtt_stored_sessions"

// storedBytesMax is the memory for stored sessions, or 0 without a memory limit.
func (s *Service) storedBytesMax() int64 { return s.MemoryLimit / 8 }

// admit returns a batch without the sessions, wills and subscriptions that would exceed a share. Older brokers cannot
// apply a refusal, so only the tenants' budgets apply until all are upgraded.
func (c *coordinator) admit(b *state.Batch) *state.Batch {
	if !c.ordered() {
		return b
	}
	admitted := *b
	c.read(func(s *state.State) {
		admitted.Commands = s.Admit(b, c.storedBytesMax(), func(tenant tenancy.Key, user string) {
			c.storedFull.Log("tenant", tenant.Name(), "user", tenancy.LoginName(user))
		})
	})
	return &admitted
}

// storedUsage reports no use unless this broker is the coordinator.
func (s *Service) storedUsage() pool.Usage {
	usage := pool.Usage{Name: storedPool, Limit: s.storedBytesMax()}
	if c, err := s.coordinator(); err == nil {
		c.read(func(st *state.State) { usage.Used = st.HeapBytes() })
	}
	return usage
}
