package service

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// QueuePoolName is the label of the events that wait in the Queues of coordinators, in metrics and warnings.
const QueuePoolName = "coordinator_commands"

type subjectKey struct{}

// OnBehalf marks the context of a client's call about a group or transactional ID. A Queue keeps the events of such
// calls to the shares of the name's tenant and of the calling user. A call that another broker has forwarded counts for
// one unnamed user of the tenant. Events without the mark are limited only by QueueLimits.QueueBytes.
func OnBehalf(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, subjectKey{}, tenancy.Of(name))
}

// Usage returns the bytes of the events that wait, and their limit.
func (q *Queue[R]) Usage() (used, limit int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return int64(q.bytes), int64(q.limit.QueueBytes)
}

// charge counts an event towards its holder's share, or refuses it. An empty queue takes an event of any permitted
// size. The caller holds mu.
func (q *Queue[R]) charge(ctx context.Context, p *pending[R]) error {
	tenant, marked := ctx.Value(subjectKey{}).(tenancy.Key)
	if !marked {
		return nil
	}
	user, _ := pool.UserOf(ctx)
	// A user counts only together with a connection. The queue knows none, so each event is its own.
	holder := pool.Holder[*pending[R]]{Tenant: tenant, User: user, Connection: p}
	bytes, free := int64(len(p.event)), int64(q.limit.QueueBytes-q.bytes)
	whose := q.shares.Exceeded(holder, bytes, free, free)
	if q.bytes > 0 && (whose == "tenant" || whose == "user") {
		name := q.t.partition.Name()
		q.warning.Log("partition", name, "tenant", tenant.Name(), "user", tenancy.LoginName(user), "share", whose)
		return api.Errorf(api.CodeThrottled, "%s: the %s has its share of the requests that wait for the coordinator; "+
			"try again", name, whose)
	}
	p.holder = holder
	q.shares.Add(holder, bytes)
	return nil
}

// discharge undoes charge. The caller holds mu.
func (q *Queue[R]) discharge(p *pending[R]) {
	if p.holder.Connection != nil {
		q.shares.Add(p.holder, -int64(len(p.event)))
	}
}
