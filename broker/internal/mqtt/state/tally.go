package state

import "github.com/flotilla-log/flotilla/broker/internal/tenancy"

// Tally counts one tenant's sessions and retained messages.
type Tally struct {
	Connected, Offline, Retained int64
	// Expired counts the offline sessions that have expired since this replica last read a checkpoint.
	Expired int64
}

// Tallies returns the counts of all tenants that have any.
func (s *State) Tallies() map[tenancy.Key]*Tally {
	all := map[tenancy.Key]*Tally{}
	of := func(tenant tenancy.Key) *Tally {
		if all[tenant] == nil {
			all[tenant] = &Tally{}
		}
		return all[tenant]
	}
	for _, x := range s.Sessions {
		if x.Owner == (Conn{}) {
			of(x.Key.Tenant).Offline++
		} else {
			of(x.Key.Tenant).Connected++
		}
	}
	for tenant, messages := range s.Retained {
		of(tenant).Retained = int64(len(messages))
	}
	for tenant, n := range s.expired {
		of(tenant).Expired = n
	}
	return all
}

// countExpired counts a session if it has ended.
func (s *State) countExpired(x *Session) {
	if s.Sessions[x.ID] == nil {
		put(&s.expired, x.Key.Tenant, s.expired[x.Key.Tenant]+1)
	}
}
