package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// AlterClientQuotas, versions 0 to 1 (KIP-546). v1: flexible. The changes for one entity are made all together or not
// at all.

func (s *service) alterQuotas(ctx context.Context, _ *request, req *kmsg.AlterClientQuotasRequest) reply {
	resp := req.ResponseKind().(*kmsg.AlterClientQuotasResponse)
	errs := make([]error, len(req.Entries))
	count := map[api.QuotaEntity]int{}
	var changes []api.QuotaChange
	var places []int
	for i := range req.Entries {
		c, err := quotaChange(&req.Entries[i])
		if count[c.Entity]++; err == nil && count[c.Entity] > 1 {
			err = api.Errorf(api.CodeInvalidRequest, "the entity appears more than once in the request")
		}
		if errs[i] = err; err == nil {
			changes, places = append(changes, c), append(places, i)
		}
	}
	if len(changes) > 0 {
		for i, err := range s.broker.AlterQuotas(ctx, changes, req.ValidateOnly) {
			errs[places[i]] = err
		}
	}
	for i, in := range req.Entries {
		out := kmsg.NewAlterClientQuotasResponseEntry()
		out.ErrorCode, out.ErrorMessage = codeOf(errs[i], admin), messageOf(errs[i])
		for _, e := range in.Entity {
			part := kmsg.NewAlterClientQuotasResponseEntryEntity()
			part.Type, part.Name = e.Type, e.Name
			out.Entity = append(out.Entity, part)
		}
		resp.Entries = append(resp.Entries, out)
	}
	return resp
}

func quotaChange(in *kmsg.AlterClientQuotasRequestEntry) (api.QuotaChange, error) {
	c := api.QuotaChange{Set: map[string]float64{}}
	wrong := func(format string, args ...any) (api.QuotaChange, error) {
		return c, api.Errorf(api.CodeInvalidRequest, format, args...)
	}
	for _, e := range in.Entity {
		part := quotaPart(e.Type, &c.Entity.User, &c.Entity.ClientID, &c.Entity.IP)
		switch {
		case part == nil:
			return wrong("there are no quotas for %q: only for user, client-id and ip", e.Type)
		case *part != api.QuotaName{}:
			return wrong("%s is named more than once", e.Type)
		case e.Name != nil && *e.Name == "":
			return wrong("the name of the %s is empty: null stands for the default", e.Type)
		}
		part.Name, part.Default = orEmpty(e.Name), e.Name == nil
	}
	seen := map[string]bool{}
	for _, op := range in.Ops {
		if seen[op.Key] {
			return wrong("%s appears more than once in the request", op.Key)
		}
		seen[op.Key] = true
		if op.Remove {
			c.Unset = append(c.Unset, op.Key)
		} else {
			c.Set[op.Key] = op.Value
		}
	}
	return c, nil
}
