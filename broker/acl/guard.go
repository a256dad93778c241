package acl

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Refused is told of each refusal: who may not do what with which resource. It must be quick.
type Refused func(who api.Caller, op api.Operation, t api.ResourceType, name string)

// Guard keeps callers to what the rules allow them. rules gives those in force now; it is asked at each call and must
// be quick.
func Guard(access api.Access, rules func() *Rules, refused Refused) api.Access {
	return ops.Chain(access, Interceptor(rules, refused))
}

// Interceptor is Guard as one link of the broker's chain.
func Interceptor(rules func() *Rules, refused Refused) ops.Interceptor {
	return &authorizer{rules, refused}
}

// authorizer applies to each call what the operation's entry says. It is the ops.Authority of the entry's functions.
type authorizer struct {
	rules   func() *Rules
	refused Refused
}

func (a *authorizer) Rules() ops.Rules { return (*decider)(a.rules()) }

func (a *authorizer) Refused(who api.Caller, op api.Operation, t api.ResourceType, name string) {
	a.refused(who, op, t, name)
}

func (a *authorizer) guard(c *ops.Call) ops.Guard {
	return ops.Guard{Permissions: ops.Permissions{Authority: a, Who: c.Caller()}, Call: c}
}

func (a *authorizer) Before(c *ops.Call) error {
	g := a.guard(c)
	if !c.Op.HasPermission() {
		return g.NoRule()
	}
	// A tenant's ACLs on the cluster stand for the tenant. They do not apply to what cannot be confined to it.
	if c.Op.Resource == api.ResourceCluster && !c.Op.ServesTenants() && g.Tenant() != tenancy.Default {
		return g.RefuseOutside()
	}
	if err := authorize(g); err != nil {
		return err
	}
	if c.Op.Narrow != nil {
		c.Op.Narrow(g)
	}
	return nil
}

func (a *authorizer) After(c *ops.Call) {
	g := a.guard(c)
	if c.Op.Check == ops.Twice { // during the wait, an ACL may have been removed or the user deleted
		if err := cmp.Or(api.CheckSession(c.Context), authorize(g)); err != nil {
			if c.Op.GiveBack != nil {
				c.Op.GiveBack(g)
			}
			c.Fail(err)
			return
		}
	}
	if c.Op.Hide != nil {
		c.Op.Hide(g)
	}
}

// authorize checks the permission on the target of a call, and then those on its other resources.
func authorize(g ops.Guard) (err error) {
	switch {
	case g.Op.Authorize != nil:
		err = g.Op.Authorize(g)
	case g.Op.Check != ops.Public && g.Op.Check != ops.Filter:
		err = g.CheckTarget()
	}
	if err == nil && g.Op.Also != nil {
		err = g.Op.Also(g)
	}
	return err
}
