package topology

import (
	"cmp"
	"context"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
)

// DeclareExchange implements mq.Topology.
func (t *Topology) DeclareExchange(ctx context.Context, req mq.DeclareExchange) (none struct{}, _ error) {
	if req.Name.Name == "" {
		return none, errDefaultExchange
	}
	if err := CheckExchange(req.Exchange); err != nil && !req.Passive {
		return none, err
	}
	if routingType(req.Exchange) == localRandom && !req.Passive {
		if err := t.requireTopicQueues("an exchange of type " + localRandom); err != nil {
			return none, err
		}
	}
	return none, t.attempt(ctx, req.Name.VHost, func(ctx context.Context) error {
		if err := t.checkForwarding(req.Checks, req.Name.VHost, req.Arguments["alternate-exchange"]); err != nil {
			return err
		}
		switch x := get(t, t.exchanges, req.Name); {
		case x != nil && req.Passive:
			return t.registry.Barrier(ctx)
		case x != nil:
			return cmp.Or(sameExchange(req.Exchange, x.Exchange), t.registry.Barrier(ctx))
		case req.Passive:
			return notFound("exchange", req.Name)
		case reserved(req.Name.Name) || get(t, t.vhosts, req.Name.VHost) == nil:
			return noVHost(req.Name.VHost)
		}
		return t.submit(ctx, registry.Create, exchangeEntry(req.Exchange))
	})
}

// DeleteExchange implements mq.Topology.
func (t *Topology) DeleteExchange(ctx context.Context, req mq.DeleteExchange) (none struct{}, _ error) {
	verb := registry.Delete
	switch {
	case req.Name.Name == "":
		return none, errDefaultExchange
	case reserved(req.Name.Name):
		return none, mq.Refuse(mq.AccessRefused, "deletion of system %s not allowed", subject{"exchange", req.Name})
	case req.IfUnused:
		verb = registry.DeleteUnused
	}
	return none, t.attempt(ctx, req.Name.VHost, func(ctx context.Context) error {
		if get(t, t.exchanges, req.Name) == nil {
			return t.registry.Barrier(ctx)
		}
		return t.submit(ctx, verb, registry.Entry{Key: keyOf(registry.Exchange, req.Name)})
	})
}

// AlterBinding implements mq.Topology. Removing a missing binding succeeds.
func (t *Topology) AlterBinding(ctx context.Context, req mq.AlterBinding) (none struct{}, _ error) {
	if err := CheckBinding(req.Binding); err != nil {
		return none, err
	}
	if err := t.checkRestriction(req.Binding); err != nil && !req.Delete {
		return none, err
	}
	e := registry.Entry{Key: bindingKey(req.Binding)}
	if !req.ToExchange { // also after an error, with which the binding may exist
		defer t.keepChecking(req.Checks, req.Owner, mq.Name{VHost: req.VHost, Name: req.Destination}, e.Key)
	}
	return none, t.attempt(ctx, req.VHost, func(ctx context.Context) (err error) {
		e.ID, err = t.prepareBinding(ctx, req)
		switch {
		case req.Delete && mq.RefusalOf(err) == mq.NotFound, err == nil && t.bound(e.Key) != req.Delete:
			return t.registry.Barrier(ctx)
		case req.Delete && mq.RefusalOf(err) == mq.Locked && !t.bound(e.Key):
			return t.registry.Barrier(ctx)
		case err != nil:
			return err
		case req.Delete:
			return t.submit(ctx, registry.Delete, e)
		}
		if err := t.checkIdentifiers(req.Binding); err != nil {
			return err
		}
		return t.submit(ctx, registry.Create, e)
	})
}

// prepareBinding checks both ends of a binding. It returns the ID of its queue, which is then in the registry.
func (t *Topology) prepareBinding(ctx context.Context, req mq.AlterBinding) (none mq.QueueID, _ error) {
	source, destination := mq.Name{VHost: req.VHost, Name: req.Source}, mq.Name{VHost: req.VHost, Name: req.Destination}
	x := get(t, t.exchanges, source)
	if x == nil {
		return none, notFound("exchange", source)
	}
	if err := checkBindingTo(x.Exchange, req.Binding); err != nil && !req.Delete {
		return none, err
	}
	if req.ToExchange {
		if get(t, t.exchanges, destination) == nil {
			return none, notFound("exchange", destination)
		}
		return none, t.checkForwarding(req.Checks, req.VHost, req.Destination)
	}
	q, err := t.findFor(ctx, destination, req.Owner, req.Checks)
	if err != nil {
		return none, err
	}
	if q.Subscription != "" && !req.Delete {
		return none, takesNoMessages(q.Queue)
	}
	if q.local && !req.Delete {
		err = t.askToRegister(ctx, q)
	}
	if q.Stream && !req.Delete {
		err = t.prepareStream(ctx, q, req.Managed != nil)
	}
	return q.ID, err
}

func (t *Topology) bound(k registry.Key) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.bindings[nameOf(k)][k] != nil
}
