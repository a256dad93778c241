package console

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// performed describes an action that publishes a message or removes a member. The audit log leaves out the calls that
// such an action makes, because clients make them all the time.
type performed struct {
	action string
	// kind and name are those of the destination, and vhost is its virtual host, if it has one.
	kind, name, vhost string
	err               error
}

// opConsoleAction only writes an audit event. The action's own calls have checked the permissions.
var opConsoleAction = ops.Declare(acceptPerformed, &ops.Op{Name: "ConsoleAction",
	Check: ops.Public, Tenant: ops.InContext, Uncounted: true, Audited: true, Audit: func(c *ops.Call) ops.Event {
		p := c.Arg.(*performed)
		e := ops.Event{On: ops.On(p.kind, tenancy.OfCaller(c.Caller()).Qualify(p.name)), Err: p.err,
			Details: ops.Details{"action": p.action}}
		if p.vhost != "" {
			e.Details["vhost"] = ops.Clip(p.vhost)
		}
		return e
	}})

func acceptPerformed(api.Broker, context.Context, performed) (none struct{}, _ error) {
	return none, nil
}

// audit records an action with AuditAs, also if the browser has gone.
func (a *action) audit(q *request, f form, outcome error) {
	_, _ = ops.Invoke(context.WithoutCancel(q.Context()), whole(q.broker), opConsoleAction, acceptPerformed,
		performed{action: a.Name, kind: a.AuditAs, name: f[a.Fields[0].Name], vhost: f["vhost"], err: outcome})
}
