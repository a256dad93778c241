// Package translate shows each tenant a cluster of its own. Its interceptor comes first in the chain. Front ends see
// the names that clients use, and everything behind the interceptor sees the stored names of package tenancy. The entry
// of an operation says where its calls have names: see ops.Tenant.
package translate

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Interceptor translates the calls of tenants' users, and hides tenants from ordinary users of the default tenant.
type Interceptor struct {
	// Self and Version describe this broker.
	Self    api.BrokerID
	Version string
	// Refused records a refusal in the audit log.
	Refused func(api.Caller, api.Operation, api.ResourceType, string)
}

// Before implements ops.Interceptor.
func (i *Interceptor) Before(c *ops.Call) error {
	key := tenancy.OfCaller(c.Caller())
	if c.Op == ops.ListClients {
		confineClients(c, key)
	}
	if key == tenancy.Default {
		return nil
	}
	switch {
	case !c.Op.ServesTenants():
		i.Refused(*c.Caller(), c.Op.Permission, api.ResourceCluster, api.ClusterName)
		return api.Errorf(api.CodeClusterNotAuthorized, "%s is not available to the users of a tenant", c.Op.Name)
	case c.Op.Tenant&ops.InContext != 0:
		c.Context = tenancy.WithKey(c.Context, key)
	case c.Op.Tenant&ops.Answered != 0:
		c.Answer()
		if status, ok := c.Result.(*api.ClusterStatus); ok {
			*status = i.status(c.Rest().Metadata(nil), key)
		}
		return nil
	}
	if req, ok := c.Arg.(*api.HistoryRequest); ok && req.Type == api.ResourceCluster {
		req.Type, req.Name, c.State().Value = api.ResourceTopic, "", sumTopics{}
	}
	t := translator{tenancy.Translator{Key: key, Inbound: true, User: c.Caller().Principal.Name}}
	if !t.request(c) {
		return untranslated(c.Op)
	}
	return nil
}

// After implements ops.Interceptor.
func (*Interceptor) After(c *ops.Call) {
	key := tenancy.OfCaller(c.Caller())
	if key == tenancy.Default {
		hideTenants(c)
		return
	}
	t := translator{tenancy.Translator{Key: key}}
	if !t.response(c) {
		c.Fail(untranslated(c.Op))
	} else if c.State().Value == (sumTopics{}) {
		sumByBroker(c.Result.(*[]api.Series))
	}
}

// request translates the arguments. It returns false if it does not know their types.
func (t *translator) request(c *ops.Call) bool {
	if c.Op == ops.AuthorizedOperations && *c.Arg.(*api.ResourceType) == api.ResourceCluster {
		return true
	}
	return (c.Op.Tenant&ops.InArg == 0 || t.value(c.Arg)) && (c.Op.Tenant&ops.InArg2 == 0 || t.value(c.Arg2))
}

// response translates the result and the error. It returns false if the caller must not get the result.
func (t *translator) response(c *ops.Call) bool {
	t.Err(&c.Err)
	switch {
	case c.Op.Tenant&ops.InResult == 0:
		return true
	case c.Op.TranslateResult != nil:
		t.lend(func(lent *tenancy.Translator) { c.Op.TranslateResult(c, lent) })
		return !t.Foreign
	}
	known := t.value(c.Result)
	return known && !t.Foreign
}

func untranslated(op *ops.Op) error {
	return api.Errorf(api.CodeInternal, "%s cannot be translated for a tenant", op.Name)
}
