package sessions

import (
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const storedPool = "mqtt_stored_sessions"

// storedBytesMax is the memory for stored sessions, or 0 without a memory limit.
func (s *Service) storedBytesMax() int64 { return s.MemoryLimit / 8 }

// admit returns a batch without the sessions, wills, subscriptions and messages that would exceed a share. Older
// brokers cannot apply a refusal, so only the tenants' budgets apply until all are upgraded.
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

// withThrottle returns the outcome of a batch's command as its broker is told. Present in place of Done says that the
// session of a Progress is throttled. Older brokers take it for Done.
func (c *coordinator) withThrottle(s *state.State, b *state.Batch, i int, outcome state.Outcome) state.Outcome {
	if _, ok := b.Commands[i].Change.(*state.Progress); !ok || outcome != state.Done {
		return outcome
	}
	x := s.SessionOf(state.Conn{Lease: b.Lease, Number: b.Commands[i].Conn})
	if x == nil || !s.Throttles(x, c.storedBytesMax()) {
		return outcome
	}
	c.storedFull.Log("tenant", x.Key.Tenant.Name(), "user", tenancy.LoginName(x.User))
	return state.Present
}

// storedUsage reports no use unless this broker is the coordinator.
func (s *Service) storedUsage() pool.Usage {
	usage := pool.Usage{Name: storedPool, Limit: s.storedBytesMax()}
	if c, err := s.coordinator(); err == nil {
		c.read(func(st *state.State) { usage.Used = st.HeapBytes() })
	}
	return usage
}
