package ops

import (
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Users.
var (
	DescribeUsers = declare(&Op{Name: "DescribeUsers", Resource: cluster, Permission: describe,
		Hide:   func(g Guard) { HideForeign(g, g.Result.(*[]api.User), func(u api.User) string { return u.Name }) },
		Tenant: InArg | InResult})
	AlterUser = declare(&Op{Name: "AlterUser", Resource: cluster, Permission: alter,
		Authorize: func(g Guard) error { return g.CheckConfined(g.Arg.(*api.AlterUserRequest).Name) },
		Tenant:    InArg, Audited: true, Audit: auditUser})
)

// ACLs. Filters match only within the caller's tenant.
var (
	DescribeACLs = declare(&Op{Name: "DescribeACLs", Resource: cluster, Permission: describe, Narrow: confineFilters,
		Tenant: InResult})
	CreateACLs = declare(&Op{Name: "CreateACLs", Resource: cluster, Permission: alter, Authorize: authorizeNewACLs,
		Tenant: InArg | InResult, Audited: true, Audit: func(c *Call) Event {
			acls := *c.Arg.(*[]api.ACL)
			return Event{Details: Details{"acls": readable(acls)}, Omit: len(acls) == 0}
		}})
	DeleteACLs = declare(&Op{Name: "DeleteACLs", Resource: cluster, Permission: alter, Narrow: confineFilters,
		Tenant: InResult, Audited: true, Audit: func(c *Call) Event {
			return Event{Details: Details{"acls": readable(slices.Concat(*c.Result.(*[][]api.ACL)...))}}
		}})
	AuthorizedOperations = declare(&Op{Name: "AuthorizedOperations", Check: Public, Narrow: answerOperations,
		Tenant: InArg2, Uncounted: true})
)

// Quotas.
var (
	DescribeQuotas = declare(&Op{Name: "DescribeQuotas", Resource: cluster, Permission: describeConfigs,
		Tenant: Answered})
	AlterQuotas = declare(&Op{Name: "AlterQuotas", Resource: cluster, Permission: alterConfigs, Tenant: NoTenants,
		Audited: true, Audit: func(c *Call) Event {
			changes := *c.Arg.(*[]api.QuotaChange)
			return Event{Details: Details{"changes": changes, "validate_only": *c.Arg2.(*bool)}, Omit: len(changes) == 0}
		}})
)

func auditUser(c *Call) Event {
	req := c.Arg.(*api.AlterUserRequest)
	set := make([]api.Mechanism, len(req.Set))
	for i := range req.Set {
		set[i] = req.Set[i].Mechanism
	}
	details := Details{"set": set, "removed": req.Remove}
	if req.Delete {
		details["delete"] = true
	}
	return Event{On: On("user", req.Name), Details: details}
}

func confineFilters(g Guard) { g.Context = tenancy.WithKey(g.Context, g.Tenant()) }

// authorizeNewACLs lets nobody create an entry in another tenant, not even an operator.
func authorizeNewACLs(g Guard) error {
	outside := func(a api.ACL) bool { return a.Name != "" && tenancy.Of(a.Name) != g.Tenant() }
	if slices.ContainsFunc(*g.Arg.(*[]api.ACL), outside) {
		return g.RefuseOutside()
	}
	return g.CheckTarget()
}

// answerOperations says what the caller may do with a resource. For the cluster, the caller must be allowed to describe
// it.
func answerOperations(g Guard) {
	g.Answer()
	if t, name := *g.Arg.(*api.ResourceType), *g.Arg2.(*string); t != cluster || g.May(describe, t, name) {
		*g.Result.(*api.Operations) = g.Rules().Operations(g.Who, t, name)
	}
}

// readable writes entries as people say them: allow User:alice read topic orders from *.
func readable(acls []api.ACL) []string {
	out := make([]string, len(acls))
	for i, a := range acls {
		may, name := "allow", a.Name
		if a.Permission == api.Deny {
			may = "deny"
		}
		if a.Pattern == api.PatternPrefixed {
			name += "..."
		}
		out[i] = fmt.Sprintf("%s %s %s %s %s from %s", may, a.Principal, a.Operation, a.Type, name, a.Host)
	}
	return out
}
