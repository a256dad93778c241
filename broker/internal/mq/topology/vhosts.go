package topology

import (
	"cmp"
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// AlterVHost implements mq.Topology. Deleting a missing virtual host succeeds.
func (t *Topology) AlterVHost(ctx context.Context, req mq.AlterVHost) (none struct{}, _ error) {
	if err := CheckVHost(req.VHost); err != nil {
		return none, err
	}
	if req.Delete && tenancy.Local(req.Name) == mq.DefaultVHost {
		return none, mq.Refuse(mq.AccessRefused, "the default vhost cannot be deleted")
	}
	e := vhostEntry(req.VHost)
	return none, t.attempt(ctx, req.Name, func(ctx context.Context) error {
		switch v := get(t, t.vhosts, req.Name); {
		case v == nil && req.Delete, v != nil && !req.Delete && vhostEntry(v.VHost) == e:
			return t.registry.Barrier(ctx)
		case !req.Delete:
			return t.submit(ctx, registry.Put, e)
		case t.parameter(mq.DeletionProtection(req.Name)) != "":
			return mq.Refuse(mq.Locked, "vhost '%s' is protected from deletion", req.Name)
		}
		return t.deleteVHost(ctx, req.Name)
	})
}

// deleteVHost deletes the topics and the permissions first, so that a crash leaves a virtual host that can be deleted
// again.
func (t *Topology) deleteVHost(ctx context.Context, name string) error {
	durable := t.selectQueues(func(q queue) bool { return q.Durable && q.Name.VHost == name })
	e := vhostEntry(mq.VHost{Name: name})
	refusal := t.checkSwitchover(e)
	for _, q := range durable {
		refusal = cmp.Or(refusal, t.checkRemoval(q))
	}
	if refusal != nil {
		return refusal
	}
	if err := t.removeAll(ctx, durable); err != nil {
		return err
	}
	if err := t.RevokePermissions(ctx, name); err != nil {
		return err
	}
	if err := t.submit(ctx, registry.Delete, e); err != nil {
		return err
	}
	return t.RevokePermissions(ctx, name) // those that were granted meanwhile
}

func (t *Topology) removeAll(ctx context.Context, queues []*mq.Queue) error {
	const concurrency = 16
	var g panics.Group
	g.SetLimit(concurrency)
	for _, q := range queues {
		g.Go(func() error { return t.Remove(ctx, q) })
	}
	return g.Wait()
}
