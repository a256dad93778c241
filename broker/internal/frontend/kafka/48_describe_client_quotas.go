package kafka

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// DescribeClientQuotas, versions 0 to 1 (KIP-546). v1: flexible. Entities of type ip came with KIP-612.

// quotaPart chooses the part of an entity that Kafka's type names. It returns nil if there is no such type.
func quotaPart[T any](kind string, user, client, ip *T) *T {
	return map[string]*T{"user": user, "client-id": client, "ip": ip}[kind]
}

func (s *service) describeQuotas(ctx context.Context, _ *request, req *kmsg.DescribeClientQuotasRequest) reply {
	resp := req.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
	filter, err := quotaFilter(req)
	var quotas []api.Quota
	if err == nil {
		quotas, err = s.broker.DescribeQuotas(ctx, filter)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err, admin), messageOf(err)
		return resp
	}
	resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{} // null is for errors
	if slices.ContainsFunc(req.Components, matchesEmptyName) {
		return resp
	}
	for _, q := range quotas {
		e := kmsg.NewDescribeClientQuotasResponseEntry()
		for _, part := range []struct {
			kind string
			name api.QuotaName
		}{{"user", q.Entity.User}, {"client-id", q.Entity.ClientID}, {"ip", q.Entity.IP}} {
			if part.name != (api.QuotaName{}) {
				p := kmsg.NewDescribeClientQuotasResponseEntryEntity()
				p.Type, p.Name = part.kind, orNil(part.name.Name)
				e.Entity = append(e.Entity, p)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
			v := kmsg.NewDescribeClientQuotasResponseEntryValue()
			v.Key, v.Value = key, q.Limits[key]
			e.Values = append(e.Values, v)
		}
		resp.Entries = append(resp.Entries, e)
	}
	return resp
}

// matchesEmptyName is true for a valid filter that no quota can match.
func matchesEmptyName(c kmsg.DescribeClientQuotasRequestComponent) bool {
	return c.MatchType == kmsg.QuotasMatchTypeExact && c.Match != nil && *c.Match == ""
}

func quotaFilter(req *kmsg.DescribeClientQuotasRequest) (api.QuotaFilter, error) {
	f := api.QuotaFilter{Strict: req.Strict}
	wrong := func(format string, args ...any) (api.QuotaFilter, error) {
		return f, api.Errorf(api.CodeInvalidRequest, format, args...)
	}
	for _, c := range req.Components {
		part := quotaPart(c.EntityType, &f.User, &f.ClientID, &f.IP)
		switch {
		case part == nil:
			return wrong("there are no quotas for %q: only for user, client-id and ip", c.EntityType)
		case *part != api.QuotaMatch{}:
			return wrong("the filter has %s more than once", c.EntityType)
		case matchesEmptyName(c):
			part.Any = true
			continue
		case (c.MatchType == kmsg.QuotasMatchTypeExact) != (orEmpty(c.Match) != ""):
			return wrong("the filter for %s must have a name if and only if it is an exact match", c.EntityType)
		}
		switch c.MatchType {
		case kmsg.QuotasMatchTypeExact:
			part.Name = *c.Match
		case kmsg.QuotasMatchTypeDefault:
			part.Default = true
		case kmsg.QuotasMatchTypeAny:
			part.Any = true
		default:
			return wrong("match type %d is unknown", c.MatchType)
		}
	}
	if none := (api.QuotaMatch{}); f.IP != none && (f.User != none || f.ClientID != none) {
		return wrong("an IP address quota cannot be combined with a user or client ID")
	}
	return f, nil
}
