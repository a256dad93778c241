package audit

import (
	"fmt"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// watchRoutine prepares isRoutine. Clients declare their topology at each connect, and temporary queues for each
// request. These calls would push the changes that matter out of the log.
func watchRoutine(c *ops.Call) {
	temporary := func(n mq.Name) bool {
		q, err := ops.Invoke(c.Context, c.Rest(), ops.FindQueue, mq.Finder.FindQueue, n)
		return err == nil && q.Temporary()
	}
	routine := false
	switch a := c.Arg.(type) {
	case *mq.DeclareQueue:
		routine = a.Passive || a.Temporary()
	case *mq.DeclareExchange:
		routine = a.Passive
	case *mq.DeleteQueue:
		routine = temporary(a.Name)
	case *mq.PurgeReady:
		if routine = temporary(a.Queue); !routine {
			return
		}
	case *mq.AlterBinding:
		routine = !a.ToExchange && temporary(mq.Name{VHost: a.VHost, Name: a.Destination})
	case *mq.DeleteExchange:
	default:
		return
	}
	if c.State().Value = routine; !routine {
		c.Context, c.State().Value = mq.WatchChange(c.Context)
	}
}

func isRoutine(c *ops.Call) bool {
	if changed, ok := c.State().Value.(*atomic.Bool); ok {
		return c.Err == nil && !changed.Load()
	}
	routine, _ := c.State().Value.(bool)
	return routine
}

// messagingChange describes an operation of package mq. For others it returns nil.
func messagingChange(c *ops.Call) ([]string, details) {
	in := func(kind string, n mq.Name) []string { return append(on("vhost", n.VHost), on(kind, n.Name)...) }
	text := func(t mq.Table) string { return fmt.Sprintf("%.1000s", fmt.Sprint(t)) } // JSON cannot hold every table
	switch a := c.Arg.(type) {
	case *mq.DeclareQueue:
		return in("queue", a.Name), details{"durable": a.Durable, "arguments": text(a.Arguments)}
	case *mq.DeleteQueue:
		return in("queue", a.Name), details{"messages": *c.Result.(*int64)}
	case *mq.PurgeReady:
		return in("queue", a.Queue), details{"messages": *c.Result.(*int64)}
	case *mq.DeclareExchange:
		return in("exchange", a.Name), details{"type": clip(a.Type), "arguments": text(a.Arguments)}
	case *mq.DeleteExchange:
		return in("exchange", a.Name), nil
	case *mq.AlterBinding:
		to := on("queue", a.Destination)
		if a.ToExchange {
			to = on("exchange", a.Destination)
		}
		return append(in("exchange", mq.Name{VHost: a.VHost, Name: a.Source}), to...),
			details{"delete": a.Delete, "key": clip(a.Key), "arguments": text(a.Arguments)}
	case *mq.AlterVHost:
		return on("vhost", a.Name), details{"delete": a.Delete}
	case *mq.AlterPolicy:
		return in("policy", a.Name), details{"delete": a.Delete, "pattern": clip(a.Pattern), "definition": text(a.Definition)}
	case *mq.CloseConnection:
		return onBroker(a.Owner.Broker), details{"connection": a.Owner.Serial, "reason": clip(a.Reason)}
	}
	return nil, nil
}
