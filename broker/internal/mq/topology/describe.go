package topology

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
)

func byName(a, b mq.Name) int {
	return cmp.Or(strings.Compare(a.VHost, b.VHost), strings.Compare(a.Name, b.Name))
}

func inScope(scope, name string) bool { return scope == "" || scope == name }

func (t *Topology) checkScope(ctx context.Context, scope mq.Scope) error {
	err := t.current(ctx, scope.VHost)
	if scope.VHost == "" {
		t.awaitLateTenants(ctx)
	}
	if err == nil && scope.VHost != "" && get(t, t.vhosts, scope.VHost) == nil {
		return noVHost(scope.VHost)
	}
	return err
}

// DescribeTopology implements mq.Topology. It reads only the registry, so it leaves out local queues.
func (t *Topology) DescribeTopology(ctx context.Context, scope mq.Scope) (mq.Definitions, error) {
	if err := t.checkScope(ctx, scope); err != nil {
		return mq.Definitions{}, err
	}
	d, bindings := t.definitions(scope.VHost)
	d.Parameters = t.describeParameters(scope.VHost)
	slices.SortFunc(d.VHosts, func(a, b mq.VHost) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(d.Policies, func(a, b mq.Policy) int { return policyKey(a).Compare(policyKey(b)) })
	slices.SortFunc(d.Exchanges, func(a, b mq.Exchange) int { return byName(a.Name, b.Name) })
	slices.SortFunc(d.Queues, func(a, b mq.Queue) int { return byName(a.Name, b.Name) })
	slices.SortFunc(bindings, func(a, b keyedBinding) int {
		return cmp.Or(byName(nameOf(a.key), nameOf(b.key)), a.key.Compare(b.key))
	})
	for _, b := range bindings {
		d.Bindings = append(d.Bindings, b.Binding)
	}
	return d, nil
}

type keyedBinding struct {
	key registry.Key
	*binding
}

// definitions takes a fixed time for each object, whatever its size.
func (t *Topology) definitions(vhost string) (d mq.Definitions, bindings []keyedBinding) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for name, v := range t.vhosts {
		if inScope(vhost, name) {
			d.VHosts = append(d.VHosts, v.VHost)
			for _, p := range v.policies {
				d.Policies = append(d.Policies, p.Policy)
			}
		}
	}
	for name, x := range t.exchanges {
		if inScope(vhost, name.VHost) {
			described := x.Exchange
			described.Policy = x.policy
			if _, own := described.Alternate(); !own && x.alternate != nil {
				described.PolicyAlternate = *x.alternate
			}
			d.Exchanges = append(d.Exchanges, described)
			for k, b := range t.bindings[name] {
				bindings = append(bindings, keyedBinding{k, b})
			}
		}
	}
	for name, q := range t.queues {
		if inScope(vhost, name.VHost) && !q.local {
			d.Queues = append(d.Queues, *q.Queue)
		}
	}
	return d, bindings
}

// QueueStatuses implements mq.Topology. It leaves out direct reply-to queues, and implicit streams unless it is asked
// for one by name.
func (t *Topology) QueueStatuses(ctx context.Context, scope mq.Scope) ([]mq.QueueStatus, error) {
	if err := t.checkScope(ctx, scope); err != nil {
		return nil, err
	}
	named := map[mq.Name]bool{}
	for _, name := range scope.Queues {
		named[name] = true
	}
	wanted := func(q queue) bool {
		return inScope(scope.VHost, q.Name.VHost) && inScope(scope.Queue, q.Name.Name) && !isReplyTo(q.Name.Name) &&
			(len(named) == 0 || named[q.Name])
	}
	queues := t.selectQueues(wanted)
	if len(queues) == 0 {
		queues = t.implicitStreams(scope)
	}
	if scope.Queue == "" || strings.HasPrefix(scope.Queue, mq.GeneratedPrefix) {
		for _, e := range askOthers(ctx, t, methodQueues, mq.Name{VHost: scope.VHost}) {
			if q := t.fromPeer(e); wanted(q) {
				queues = append(queues, q.Queue)
			}
		}
	}
	slices.SortFunc(queues, func(a, b *mq.Queue) int { return byName(a.Name, b.Name) })
	queues = slices.CompactFunc(queues, func(a, b *mq.Queue) bool { return a.Name == b.Name })
	if !scope.Brief {
		return t.cfg.Homes.Statuses(ctx, queues, mq.Owner{}, false), nil
	}
	statuses := make([]mq.QueueStatus, len(queues))
	for i, q := range queues {
		statuses[i] = mq.QueueStatus{Queue: *q, Down: true}
	}
	return statuses, nil
}

func (t *Topology) selectQueues(wanted func(queue) bool) (out []*mq.Queue) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, q := range t.queues {
		if wanted(q) {
			out = append(out, q.Queue)
		}
	}
	return out
}
