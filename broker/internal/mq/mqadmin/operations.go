package mqadmin

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// OpCheckDefinition is what an import asks before it changes anything.
var OpCheckDefinition = ops.Declare(Checker.CheckDefinition, &ops.Op{Name: "CheckDefinition",
	Check: ops.Public, Tenant: ops.NoNames, Uncounted: true})

// Users. Even an operator manages only those of its own tenant here.
var (
	OpListUsers = ops.Declare(Users.ListUsers, &ops.Op{Name: "ListUsers",
		Resource: api.ResourceCluster, Permission: api.OpDescribe, Authorize: authorizeListUsers,
		Tenant: ops.InArg | ops.InResult, TranslateResult: func(c *ops.Call, t *tenancy.Translator) {
			tenancy.TranslateList(t, c.Result.(*[]User))
		}})
	OpIdentify = ops.Declare(Users.Identify, &ops.Op{Name: "Identify", Check: ops.Public,
		Narrow: func(g ops.Guard) { *g.Arg.(*string) = g.Who.Principal.Name },
		Hide: func(g ops.Guard) {
			g.Result.(*Identity).ListsUsers = g.MayOnCluster(api.OpDescribe) || g.HasTag(account.Administrator)
		},
		Tenant: ops.InArg | ops.InResult, Uncounted: true})
	OpChangeUser = ops.Declare(Users.ChangeUser, &ops.Op{Name: "ChangeUser",
		Resource: api.ResourceCluster, Permission: api.OpAlter, Authorize: authorizeChangeUser, Tenant: ops.InArg,
		Audited: true, Audit: auditChangeUser})
)

func authorizeListUsers(g ops.Guard) error {
	name := *g.Arg.(*string)
	if name != "" && tenancy.Of(name) != g.Tenant() {
		return g.RefuseOutside()
	}
	g.Context = tenancy.WithKey(g.Context, g.Tenant())
	return g.CheckTag(account.Administrator, name)
}

// authorizeChangeUser checks now, and again when the metadata is known to be current.
func authorizeChangeUser(g ops.Guard) error {
	change := g.Arg.(*UserChange)
	change.ByTag = !g.MayOnCluster(api.OpAlter)
	c, p := *change, g.Permissions // copies, because the check outlives g
	change.Recheck = func() error { return checkChangeUser(p, c) }
	return change.Recheck()
}

// checkChangeUser knows that whoever sets a password can act as its user. So the caller must be able to give itself
// all that the user has: an administrator its tags and permissions, and whoever may alter the cluster also its ACLs.
func checkChangeUser(p ops.Permissions, c UserChange) error {
	altersCluster := p.MayOnCluster(api.OpAlter)
	if tenancy.Of(c.Name) != p.Tenant() || !altersCluster && !p.HasTag(account.Administrator) {
		return p.Refuse(api.OpAlter, api.ResourceCluster, api.ClusterName)
	}
	if c.Password == nil && !c.Delete {
		return nil
	}
	var reason string
	switch target := p.Rules().Standing(api.Principal{Type: api.UserPrincipal, Name: c.Name}); {
	case target.Super && !p.Rules().IsSuperUser(p.Who):
		reason = "is a super user, so only a super user"
	case target.Allowed && !altersCluster:
		reason = "has ACLs, so only a user who may alter the cluster"
	default:
		return nil
	}
	p.Refused(*p.Who, api.OpAlter, api.ResourceUser, c.Name)
	return api.Errorf(api.CodeClusterNotAuthorized, "user %q %s can delete it or change its password", c.Name, reason)
}

func auditChangeUser(c *ops.Call) ops.Event {
	change := c.Arg.(*UserChange)
	details := ops.Details{"delete": change.Delete, "password": change.Password != nil, "edit": change.Edit.Summary()}
	return ops.Event{On: ops.On("user", change.Name), Details: details}
}
