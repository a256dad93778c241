package topology

import (
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// TopicsBound implements mq.BridgeEnd. It trusts a stale copy without bindings, so that a protocol that has nothing to
// route does not depend on the registry's leader.
func (t *Topology) TopicsBound(ctx context.Context, vhost string) (_ bool, err error) {
	switch {
	case t.registry.Loaded():
		err = t.awaitChanges(ctx, tenancy.Of(vhost))
	case t.registry.Exists():
		err = t.current(ctx, vhost)
	default:
		return false, nil
	}
	if err != nil {
		return false, err
	}
	name := mq.Name{VHost: vhost, Name: mq.TopicExchange}
	t.mu.RLock()
	defer t.mu.RUnlock()
	x := t.exchanges[name]
	return len(t.bindings[name]) > 0 || x != nil && x.alternate != nil, nil
}

func (w *walk) passage() mq.Passage {
	if i := slices.IndexFunc(w.hops, isTopicExchange); i >= 0 {
		return mq.Passage{Reached: true, Delay: w.hops[i].delay, ExtraKeys: append([]string(nil), w.keys[1:]...)}
	}
	return mq.Passage{}
}
