package sim

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// restrict changes a limit of a user and an operator policy, each through any broker. The values are too high to refuse
// anything.
func (w *routingClient) restrict(ctx context.Context, brokers []*router) {
	value := 1_000_000 + w.rng.Int64N(1_000_000)
	limit := mq.Parameter{Component: mq.UserLimit, Name: inRoot(mq.MaxChannels), User: fmt.Sprint(w.name, ".", w.key),
		Value: fmt.Sprint(value)}
	// The newest policy has the highest priority.
	policy := mq.Policy{Name: inRoot(limit.User), Pattern: "^" + routedQueue + "$", Priority: int64(w.key), Operator: true,
		Definition: mq.Table{"max-length": value}}
	_, err := oneOf(w.rng, brokers...).AlterParameter(ctx, mq.AlterParameter{Parameter: limit})
	if err == nil {
		_, err = oneOf(w.rng, brokers...).AlterPolicy(ctx, mq.AlterPolicy{Policy: policy})
	}
	if !w.succeeded(err) {
		w.key++
		return
	}
	for _, b := range w.r.routers() {
		w.r.checkRestriction(b, limit, value)
	}
}

func (r *run) checkRestriction(b *router, limit mq.Parameter, maxLength int64) {
	ctx, cancel := context.WithTimeout(r.work.ctx, routeWait)
	defer cancel()
	d, err := b.DescribeTopology(ctx, mq.Scope{})
	if err != nil {
		return
	}
	limited := func(q mq.Queue) bool { return q.Name.Name == routedQueue && q.Settings.MaxLength == maxLength }
	if !slices.Contains(d.Parameters, limit) || !slices.ContainsFunc(d.Queues, limited) {
		r.problem("broker %d lacks %+v or its operator policy: it has %+v and %+v", b.node.ID, limit, d.Parameters, d.Queues)
	}
	r.checked("parameters", 1)
}
