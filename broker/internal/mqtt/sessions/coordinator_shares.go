package sessions

import (
	"maps"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const storedPool = "mqtt_stored_sessions"

// storedBytesMax is the memory for stored sessions, or 0 without a memory limit.
func (s *Service) storedBytesMax() int64 { return s.MemoryLimit / 8 }

// storedLimit is storedBytesMax, or less while the broker's total is short.
func (c *coordinator) storedLimit(s *state.State) int64 {
	return c.Service.claim.Limit(c.storedBytesMax(), s.HeapBytes())
}

// admit returns a batch without the sessions, wills, subscriptions and messages that would exceed a share. Older
// brokers cannot apply a refusal, so only the tenants' budgets apply until all are upgraded.
func (c *coordinator) admit(b *state.Batch) *state.Batch {
	if !c.ordered() {
		return b
	}
	c.refuseNamed(b)
	admitted := *b
	c.read(func(s *state.State) {
		admitted.Commands = s.Admit(b, c.storedLimit(s), func(tenant tenancy.Key, user string) {
			c.storedFull.Log("tenant", tenant.Name(), "user", tenancy.LoginName(user))
		})
	})
	return &admitted
}

// refuseNamed replaces a batch's shared subscriptions to named topics for which this broker's hubs lack room.
func (c *coordinator) refuseNamed(b *state.Batch) {
	var accepted map[tenancy.Key]map[string]state.Positions
	for i, cmd := range b.Commands {
		sub, ok := cmd.Change.(*state.Subscribe)
		if !ok || !sub.Since.Named() || !isShared(sub.Filter) {
			continue
		}
		var client state.Key
		c.read(func(s *state.State) {
			if x := s.SessionOf(state.Conn{Lease: b.Lease, Number: cmd.Conn}); x != nil {
				client = x.Key
			}
		})
		if client.Name == "" { // the command is fenced
			continue
		}
		if accepted == nil {
			accepted = map[tenancy.Key]map[string]state.Positions{}
		}
		wanted := map[string]state.Positions{namedPart(sub.Filter): sub.Since}
		maps.Copy(wanted, accepted[client.Tenant])
		if c.space(client.Tenant).hub.CheckNamed(wanted) == nil {
			accepted[client.Tenant] = wanted
		} else {
			b.Commands[i].Change = &state.Refuse{Client: client}
		}
	}
}

// withThrottle returns the outcome of a batch's command as its broker is told. Present in place of Done says that the
// session of a Progress is throttled. Older brokers take it for Done.
func (c *coordinator) withThrottle(s *state.State, b *state.Batch, i int, outcome state.Outcome) state.Outcome {
	if _, ok := b.Commands[i].Change.(*state.Progress); !ok || outcome != state.Done {
		return outcome
	}
	x := s.SessionOf(state.Conn{Lease: b.Lease, Number: b.Commands[i].Conn})
	if x == nil || !s.Throttles(x, c.storedLimit(s)) {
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
