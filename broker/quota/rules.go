package quota

import (
	"net/netip"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Rules are all quotas, arranged for decisions. They do not change.
type Rules struct {
	// limits are by the name of the limit. There is none for a limit that nobody has.
	limits map[string]map[api.QuotaEntity]float64
}

// NewRules arranges quotas.
func NewRules(quotas []api.Quota) *Rules {
	r := &Rules{limits: map[string]map[api.QuotaEntity]float64{}}
	for _, q := range quotas {
		for key, v := range q.Limits {
			if r.limits[key] == nil {
				r.limits[key] = map[api.QuotaEntity]float64{}
			}
			r.limits[key][q.Entity] = v
		}
	}
	return r
}

// share is a quota in force, and the callers that use it up together. An empty name stands for everybody.
type share struct {
	limit        string
	rate         float64
	user, client string
	tenant       tenancy.Key
}

// of is the caller's share of a limit: of all quotas that match, the first one in Kafka's order. ok is false if there
// is none.
//
// A quota for a user is shared by all of his clients, and one for a client ID by all users of one tenant. A default
// quota is not shared: each name has as much.
func (r *Rules) of(limit string, user, client string) (s share, ok bool) {
	quotas := r.limits[limit]
	if len(quotas) == 0 {
		return s, false
	}
	none, all := api.QuotaName{}, api.QuotaName{Default: true}
	u, c := api.QuotaName{Name: user}, api.QuotaName{Name: client}
	if client == "" {
		c = all // a client without an ID has the default quota
	}
	for _, e := range [...]api.QuotaEntity{
		{User: u, ClientID: c}, {User: u, ClientID: all}, {User: u},
		{User: all, ClientID: c}, {User: all, ClientID: all}, {User: all},
		{ClientID: c}, {ClientID: all},
	} {
		rate, found := quotas[e]
		if !found {
			continue
		}
		s = share{limit: limit, rate: rate, tenant: tenancy.Of(user)}
		if e.User != none {
			s.user = user
		}
		if e.ClientID != none {
			s.client = client
		}
		return s, true
	}
	return s, false
}

// addressName is how an address is written in quotas.
func addressName(a netip.Addr) string { return a.Unmap().WithZone("").String() }

// ofAddress is the connection rate of an address.
func (r *Rules) ofAddress(addr netip.Addr) (s share, ok bool) {
	quotas := r.limits[api.ConnectionRate]
	if len(quotas) == 0 {
		return s, false
	}
	name := addressName(addr)
	rate, found := quotas[api.QuotaEntity{IP: api.QuotaName{Name: name}}]
	if !found {
		rate, found = quotas[api.QuotaEntity{IP: api.QuotaName{Default: true}}]
	}
	return share{limit: api.ConnectionRate, rate: rate, client: name}, found
}
