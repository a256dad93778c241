// Package quota keeps clients to what they may use, as Kafka does (KIP-13, KIP-124, KIP-219, KIP-546, KIP-599,
// KIP-612).
//
//	quota.go    which quotas there can be, and which match a filter
//	rules.go    which quota counts for a caller
//	bucket.go   what was used
//	limited.go  the interceptor that counts, for all front ends alike
//	listener.go connection rates
//
// Quotas count on each broker by itself. A caller who uses more than his quota is served all the same. He is told how
// long to wait, and front ends take nothing from him until then.
package quota

import (
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// nameMax bounds names of users and client IDs, in bytes. Brokers cut longer client IDs to this length.
const nameMax = 256

// The limits that there are, for clients and for addresses. The value says whether a limit is a whole number, as in
// Kafka.
var (
	clientLimits = map[string]bool{api.ProduceRate: true, api.FetchRate: true, api.RequestTime: false,
		api.MutationRate: false}
	addressLimits = map[string]bool{api.ConnectionRate: true}
)

// Check returns what is wrong with a change, as CodeInvalidRequest. It also brings an address into the form in which it
// is looked up.
func Check(c *api.QuotaChange) error {
	wrong := func(format string, args ...any) error { return api.Errorf(api.CodeInvalidRequest, format, args...) }
	e := &c.Entity
	none := api.QuotaName{}
	limits := clientLimits
	switch {
	case *e == api.QuotaEntity{}:
		return wrong("a quota requires a user, a client ID, both, or an address")
	case e.IP != none && (e.User != none || e.ClientID != none):
		return wrong("an IP address quota cannot be combined with a user or client ID")
	case len(e.User.Name) > nameMax || len(e.ClientID.Name) > nameMax:
		return wrong("names of users and client IDs have at most %d bytes", nameMax)
	case e.IP != none:
		limits = addressLimits
		if !e.IP.Default {
			addr, err := netip.ParseAddr(e.IP.Name)
			if err != nil {
				return wrong("%q is not an IP address", e.IP.Name)
			}
			e.IP.Name = addressName(addr)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(c.Set)) {
		isWhole, ok := limits[key]
		switch v := c.Set[key]; {
		case !ok:
			return wrong("there is no limit %q for this entity; there are: %s", key,
				strings.Join(slices.Sorted(maps.Keys(limits)), ", "))
		case !(v > 0) || math.IsInf(v, 0):
			return wrong("%s=%v: it must be more than 0", key, v)
		case isWhole && v != math.Trunc(v):
			return wrong("%s=%v: it must be a whole number", key, v)
		case slices.Contains(c.Unset, key):
			return wrong("%s is both set and unset", key)
		}
	}
	return nil
}

// Matches says whether a filter selects an entity.
func Matches(f api.QuotaFilter, e api.QuotaEntity) bool {
	if addr, err := netip.ParseAddr(f.IP.Name); err == nil {
		f.IP.Name = addressName(addr)
	}
	none := api.QuotaName{}
	for _, part := range []struct {
		want api.QuotaMatch
		is   api.QuotaName
	}{{f.User, e.User}, {f.ClientID, e.ClientID}, {f.IP, e.IP}} {
		switch {
		case part.want.Any && part.is == none,
			part.want.QuotaName != none && part.want.QuotaName != part.is,
			f.Strict && part.want == api.QuotaMatch{} && part.is != none:
			return false
		}
	}
	// An entity has at least one part, so a strict filter without any matches nothing.
	return true
}
