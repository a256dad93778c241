package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

const quotaGroup = "Quotas"

var quotaEntityFields = []field{
	{Name: "principal", Label: "User", Kind: "exact", Optional: true,
		Hint: "Such as User:alice. User:* is the default for each user."},
	{Name: "client-id", Label: "Client ID", Kind: "exact", Optional: true, Hint: "* is the default for each client ID."},
	{Name: "address", Label: "Client address", Kind: "text", Optional: true,
		Hint: "Without a user and a client ID. * is the default for each address."},
}

// quotaLimits has the limit of each field.
var quotaLimits = map[string]string{"produce-bytes": api.ProduceRate, "fetch-bytes": api.FetchRate,
	"request-percentage": api.RequestTime, "mutations": api.MutationRate, "connections": api.ConnectionRate}

var quotaActions = []action{
	{
		Name: "set-quota", Group: quotaGroup, Title: "Set a quota", Button: "Set quota",
		Does: "quota set", plan: planSetQuota, run: runSetQuota,
		About: "Throttles a user, a client ID or an address on each broker. An empty limit keeps its value.",
		Fields: slices.Concat(quotaEntityFields, []field{
			{Name: "produce-bytes", Label: "Bytes written per second", Kind: "text", Optional: true, Hint: "Such as 10MiB."},
			{Name: "fetch-bytes", Label: "Bytes read per second", Kind: "text", Optional: true},
			{Name: "request-percentage", Label: "Request time, in percent of one CPU", Kind: "text", Optional: true},
			{Name: "mutations", Label: "Partitions created and deleted per second", Kind: "text", Optional: true},
			{Name: "connections", Label: "New connections per second", Kind: "text", Optional: true,
				Hint: "Only for an address."},
		}),
	},
	{
		Name: "remove-quota", Group: quotaGroup, Title: "Remove a quota", Button: "Remove quota", Danger: true,
		Does: "quota delete", plan: planRemoveQuota, run: runRemoveQuota,
		About: "Removes one or all limits of a quota. A default quota may then apply.",
		Fields: slices.Concat(quotaEntityFields, []field{{Name: "limit", Label: "Limit", Kind: "choice",
			Options: append([]option{{"", "all limits"}}, optionsOf(slices.Sorted(maps.Values(quotaLimits))...)...)}}),
	},
}

func (f form) quotaEntity() (api.QuotaEntity, error) {
	part := func(text string) api.QuotaName {
		if text == "*" {
			return api.QuotaName{Default: true}
		}
		return api.QuotaName{Name: text}
	}
	user := strings.TrimPrefix(f["principal"], api.UserPrincipal+":")
	e := api.QuotaEntity{User: part(user), ClientID: part(f["client-id"]), IP: part(f["address"])}
	if e == (api.QuotaEntity{}) || user == "" && f["principal"] != "" {
		return e, api.Errorf(api.CodeInvalidRequest, "name a user, a client ID or an address")
	}
	return e, nil
}

// limitsOf is empty if the entity has no quota.
func limitsOf(ctx context.Context, b Broker, e api.QuotaEntity) (map[string]float64, error) {
	list, err := whole(b).DescribeQuotas(ctx, api.QuotaFilter{Strict: true, User: api.QuotaMatch{QuotaName: e.User},
		ClientID: api.QuotaMatch{QuotaName: e.ClientID}, IP: api.QuotaMatch{QuotaName: e.IP}})
	if len(list) == 0 {
		return nil, err
	}
	return list[0].Limits, err
}

func (f form) newQuota() (c api.QuotaChange, err error) {
	if c.Entity, err = f.quotaEntity(); err != nil {
		return c, err
	}
	c.Set = map[string]float64{}
	for name, limit := range quotaLimits {
		if f[name] == "" {
			continue
		}
		if c.Set[limit], err = f.rate(name); err != nil {
			return c, err
		}
	}
	if len(c.Set) == 0 {
		return c, api.Errorf(api.CodeInvalidRequest, "give at least one limit")
	}
	return c, nil
}

func (f form) rate(name string) (float64, error) {
	if strings.HasSuffix(name, "-bytes") {
		n, err := f.size(name)
		return float64(n), err
	}
	v, err := strconv.ParseFloat(f[name], 64)
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
		return 0, api.Errorf(api.CodeInvalidRequest, "%s: %q is not a number", name, f[name])
	}
	return v, nil
}

func alterQuota(ctx context.Context, b Broker, c api.QuotaChange, validateOnly bool) error {
	return cmp.Or(whole(b).AlterQuotas(ctx, []api.QuotaChange{c}, validateOnly)...)
}

func planSetQuota(ctx context.Context, b Broker, f form) (plan, error) {
	c, err := f.newQuota()
	if err != nil {
		return plan{}, err
	}
	if err := alterQuota(ctx, b, c, true); err != nil {
		return plan{}, err
	}
	now, err := limitsOf(ctx, b, c.Entity)
	p := plan{Text: "Sets these limits on each broker.", table: table{Heads: []string{"Limit", "Now", "Then"}},
		Command: command(slices.Concat([]string{"quota", "set"}, f.flags("principal", "client-id", "address"),
			f.flags(slices.Sorted(maps.Keys(quotaLimits))...))...)}
	for _, limit := range slices.Sorted(maps.Keys(c.Set)) {
		if before, set := now[limit]; !set {
			p.row(limit, "none", quotaValue(limit, c.Set[limit]))
		} else if before != c.Set[limit] {
			p.row(limit, quotaValue(limit, before), quotaValue(limit, c.Set[limit]))
		}
	}
	p.Nothing = len(p.Rows) == 0
	return p, err
}

func runSetQuota(ctx context.Context, b Broker, f form) (string, error) {
	c, err := f.newQuota()
	if err != nil {
		return "", err
	}
	return "/quotas", alterQuota(ctx, b, c, false)
}

// quotaRemoval returns the change, and the present limits.
func quotaRemoval(ctx context.Context, b Broker, f form) (c api.QuotaChange, now map[string]float64, err error) {
	if c.Entity, err = f.quotaEntity(); err != nil {
		return c, nil, err
	}
	if now, err = limitsOf(ctx, b, c.Entity); err != nil {
		return c, nil, err
	}
	c.Unset = slices.DeleteFunc(slices.Sorted(maps.Keys(now)),
		func(limit string) bool { return f["limit"] != "" && limit != f["limit"] })
	if len(c.Unset) == 0 {
		return c, nil, api.Errorf(api.CodeInvalidRequest, "there is no such quota or limit")
	}
	return c, now, nil
}

func planRemoveQuota(ctx context.Context, b Broker, f form) (plan, error) {
	c, now, err := quotaRemoval(ctx, b, f)
	if err != nil {
		return plan{}, err
	}
	p := plan{Text: "Removes " + plural(len(c.Unset), "limit") + ".", table: table{Heads: []string{"Limit", "Now"}},
		State: fmt.Sprint(now), Command: command(slices.Concat([]string{"quota", "delete"},
			f.flags("principal", "client-id", "address"), c.Unset)...)}
	for _, limit := range c.Unset {
		p.row(limit, quotaValue(limit, now[limit]))
	}
	return p, alterQuota(ctx, b, c, true)
}

func runRemoveQuota(ctx context.Context, b Broker, f form) (string, error) {
	c, _, err := quotaRemoval(ctx, b, f)
	if err != nil {
		return "", err
	}
	return "/quotas", alterQuota(ctx, b, c, false)
}
