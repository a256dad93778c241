package audit

import (
	"cmp"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// Watch logs the administrative changes that callers make or try to make. Changes for which they lack the permission
// are logged by Refused. A request with an empty list is not logged: it has no errors that would tell of a refusal.
func (l *Log) Watch(access api.Access) api.Access { return ops.Chain(access, l.Interceptor()) }

// Interceptor is Watch as one link of the broker's chain. It is nil if l is.
func (l *Log) Interceptor() ops.Interceptor {
	if l == nil {
		return nil
	}
	return watcher{l}
}

// Refused logs that a caller lacks the permission for something.
func (l *Log) Refused(who api.Caller, op api.Operation, t api.ResourceType, name string) {
	if l == nil {
		return
	}
	l.addRefusal(who, op.String(), ops.On(t.String(), name), nil)
}

// RefusedConnection logs that a listener has refused a client. who has no principal if the client has not logged in.
func (l *Log) RefusedConnection(who api.Caller, on []string, why error) {
	l.addRefusal(who, ops.ConnectAction, on, why)
}

// addRefusal takes a nil why if the action and the resource name the permission that is missing.
func (l *Log) addRefusal(who api.Caller, action string, on []string, why error) {
	e := by(Refusal, who)
	e.Action, e.Outcome, e.On = action, "REFUSED", on
	if who.Principal == (api.Principal{}) {
		e.Principal = ""
	}
	if why != nil {
		e.Details = map[string]any{"error": ops.Clip(why.Error())}
		if !ops.IsRefusal(why) {
			e.Outcome = outcome(why)
		}
	}
	l.add(e)
}

type watcher struct{ log *Log }

func (watcher) Before(c *ops.Call) error {
	if c.Op.BeforeAudit != nil {
		c.Op.BeforeAudit(c)
	}
	return nil
}

// After logs a call as the operation's entry describes it.
func (w watcher) After(c *ops.Call) {
	var described ops.Event
	switch {
	case c.Op.Audit != nil:
		described = c.Op.Audit(c)
	case !c.Op.Audited:
		return
	}
	if described.Omit {
		return
	}
	if described.Refused != "" {
		w.log.addRefusal(*c.Caller(), described.Refused, described.On, described.Err)
		return
	}
	err := cmp.Or(described.Err, c.FirstError())
	if ops.IsRefusal(err) {
		return
	}
	e := by(Change, *c.Caller())
	e.Action, e.Outcome, e.On, e.Details = c.Op.Name, outcome(err), described.On, described.Details
	if name, ok := c.Target(); ok && e.On == nil {
		e.On = ops.On(c.Op.Resource.String(), name)
	}
	w.log.add(e)
}
