package mq

import (
	"fmt"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// routineState is what watchRoutine leaves in ops.State for isRoutine.
type routineState struct {
	// routine says that the call only inspects an object, or concerns a temporary queue.
	routine bool
	// changed, unless it is nil, is set when the call writes to the registry.
	changed *atomic.Bool
}

// watchRoutine prepares isRoutine. Clients declare their topology at each connect, and temporary queues for each
// request. These calls would push the changes that matter out of the audit log.
func watchRoutine(c *ops.Call) {
	temporary := func(n Name) bool {
		q, err := findQueue(c, n)
		return err == nil && q.Temporary()
	}
	routine := false
	switch a := c.Arg.(type) {
	case *PurgeReady: // a purge does not write to the registry, so there is no change to watch for
		c.State().Value = routineState{routine: temporary(a.Queue)}
		return
	case *DeclareQueue:
		routine = a.Passive || a.Temporary()
	case *DeclareExchange:
		routine = a.Passive
	case *DeleteQueue:
		routine = temporary(a.Name)
	case *AlterBinding:
		routine = !a.ToExchange && temporary(Name{a.VHost, a.Destination})
	}
	state := routineState{routine: routine}
	if !routine {
		c.Context, state.changed = WatchChange(c.Context)
	}
	c.State().Value = state
}

// isRoutine reports whether a call concerned a temporary queue, or changed nothing.
func isRoutine(c *ops.Call) bool {
	state, _ := c.State().Value.(routineState)
	unchanged := state.changed != nil && c.Err == nil && !state.changed.Load()
	return state.routine || unchanged
}

// audited describes a change of an object in a virtual host, unless the call is routine.
func audited(c *ops.Call, kind string, n Name, details func() ops.Details) ops.Event {
	if isRoutine(c) {
		return ops.Event{Omit: true}
	}
	return ops.Event{On: append(ops.On("vhost", n.VHost), ops.On(kind, n.Name)...), Details: details()}
}

// tableText is for the audit log, because JSON cannot hold every table.
func tableText(t Table) string { return fmt.Sprintf("%.1000s", fmt.Sprint(t)) }

func auditDeclareQueue(c *ops.Call) ops.Event {
	d := c.Arg.(*DeclareQueue)
	return audited(c, "queue", d.Name, func() ops.Details {
		return ops.Details{"durable": d.Durable, "arguments": tableText(d.Arguments)}
	})
}

// auditRemoval describes a call that returns how many messages it has removed from a queue.
func auditRemoval(c *ops.Call, queue Name) ops.Event {
	return audited(c, "queue", queue, func() ops.Details { return ops.Details{"messages": *c.Result.(*int64)} })
}

func auditDeclareExchange(c *ops.Call) ops.Event {
	d := c.Arg.(*DeclareExchange)
	return audited(c, "exchange", d.Name, func() ops.Details {
		return ops.Details{"type": ops.Clip(d.Type), "arguments": tableText(d.Arguments)}
	})
}

func auditDeleteExchange(c *ops.Call) ops.Event {
	return audited(c, "exchange", c.Arg.(*DeleteExchange).Name, func() ops.Details { return nil })
}

func auditBinding(c *ops.Call) ops.Event {
	b := c.Arg.(*AlterBinding)
	e := audited(c, "exchange", Name{b.VHost, b.Source}, func() ops.Details {
		return ops.Details{"delete": b.Delete, "key": ops.Clip(b.Key), "arguments": tableText(b.Arguments)}
	})
	kind := "queue"
	if b.ToExchange {
		kind = "exchange"
	}
	e.On = append(e.On, ops.On(kind, b.Destination)...)
	return e
}

func auditVHost(c *ops.Call) ops.Event {
	v := c.Arg.(*AlterVHost)
	return ops.Event{On: ops.On("vhost", v.Name), Details: ops.Details{"delete": v.Delete}}
}

func auditPolicy(c *ops.Call) ops.Event {
	p, kind := c.Arg.(*AlterPolicy), "policy"
	if p.Operator {
		kind = "operator_policy"
	}
	return audited(c, kind, p.Name, func() ops.Details {
		return ops.Details{"delete": p.Delete, "pattern": ops.Clip(p.Pattern), "definition": tableText(p.Definition)}
	})
}

func auditOpen(c *ops.Call) ops.Event {
	err := c.Err
	if RefusalOf(err) == Full { // its own name speaks of a queue
		err = api.Errorf(api.CodeThrottled, "%v", err)
	}
	return ops.ConnectionEvent(err, ops.On("vhost", c.Arg.(*ConnectionRequest).VHost))
}

func auditClose(c *ops.Call) ops.Event {
	req := c.Arg.(*CloseConnection)
	return ops.Event{On: ops.OnBroker(req.Owner.Broker),
		Details: ops.Details{"connection": req.Owner.Serial, "reason": ops.Clip(req.Reason)}}
}
