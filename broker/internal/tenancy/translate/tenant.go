// Package translate shows each tenant a cluster of its own. Its interceptor comes first in the chain. Front ends see the
// names that clients use, and everything behind the interceptor sees the stored names of package tenancy.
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
	r := rules[c.Op]
	switch r {
	case refuse:
		i.Refused(*c.Caller(), c.Op.Permission, api.ResourceCluster, api.ClusterName)
		return api.Errorf(api.CodeClusterNotAuthorized, "%s is not available to the users of a tenant", c.Op.Name)
	case scope:
		c.Context = tenancy.WithKey(c.Context, key)
	case answer:
		c.Answer()
		if status, ok := c.Result.(*api.ClusterStatus); ok {
			*status = i.status(c.Rest().Metadata(nil), key)
		}
		return nil
	}
	if req, ok := c.Arg.(*api.HistoryRequest); ok && req.Type == api.ResourceCluster {
		req.Type, req.Name, c.State().Value = api.ResourceTopic, "", sumTopics{}
	}
	t := translator{key: key, inbound: true, user: c.Caller().Principal.Name}
	if !t.request(r, c) {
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
	t := translator{key: key}
	if !t.response(rules[c.Op], c) {
		c.Fail(untranslated(c.Op))
	} else if c.State().Value == (sumTopics{}) {
		sumByBroker(c.Result.(*[]api.Series))
	}
}

// request translates the arguments. It returns false if it does not know their types.
func (t *translator) request(r rule, c *ops.Call) bool {
	if c.Op == ops.AuthorizedOperations && *c.Arg.(*api.ResourceType) == api.ResourceCluster {
		return true
	}
	return (r&arg == 0 || t.value(c.Arg)) && (r&arg2 == 0 || t.value(c.Arg2))
}

// response translates the result and the error. It returns false if the caller must not get the result.
func (t *translator) response(r rule, c *ops.Call) bool {
	t.err(&c.Err)
	return r&result == 0 || t.value(c.Result) && !t.foreign
}

func untranslated(op *ops.Op) error {
	return api.Errorf(api.CodeInternal, "%s cannot be translated for a tenant", op.Name)
}
