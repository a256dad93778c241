package topology

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// Mirrors copy the registry's entries, because a declaration cannot express a queue's origin or the rules of an older
// feature level. A portable entry is a durable entry without what differs between clusters.

// Entries returns the current entries of the registry, in no order. The caller must not change them.
func (t *Topology) Entries(ctx context.Context) ([]*registry.Entry, error) {
	if err := t.registry.Current(ctx); err != nil {
		return nil, err
	}
	return t.registry.Entries(), nil
}

// Portable removes the IDs from a durable entry. It also removes that a queue has had a consumer, so an auto-delete
// queue waits for its consumers after a promotion.
func Portable(e registry.Entry) registry.Entry {
	e.ID, e.Revision = mq.QueueID{}, min(e.Revision, declared)
	if e.Kind == registry.Queue {
		return withTopicID(e, mq.QueueID{})
	}
	return e
}

// withTopicID replaces what withSource has put at the end of a subscription's entry. It leaves other queues alone.
func withTopicID(e registry.Entry, id mq.QueueID) registry.Entry {
	if QueueOf(e).Subscription != "" && len(e.Value) > len(id) {
		e.Value = e.Value[:len(e.Value)-len(id)] + string(id[:])
	}
	return e
}

// QueueOf decodes the entry of a queue. The result has no settings.
func QueueOf(e registry.Entry) *mq.Queue { return readQueue(e, contents(e)).Queue }

// DelaysMessages reports whether an entry is that of a delayed-message exchange.
func DelaysMessages(e registry.Entry) bool {
	return e.Kind == registry.Exchange && readExchange(e, contents(e)).Type == delayed
}

// Alternates returns the alternate exchange in force for each exchange that has one, by its arguments or by a policy.
func (t *Topology) Alternates() map[mq.Name]string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	all := map[mq.Name]string{}
	for name, x := range t.exchanges {
		if x.alternate != nil {
			all[name] = *x.alternate
		}
	}
	return all
}

// IsPlaceholder reports whether the broker has created an entry only so that other entries can depend on it.
func IsPlaceholder(e registry.Entry) bool {
	if e.Kind == registry.VHost {
		return tenancy.Local(e.VHost) == mq.DefaultVHost && e == vhostEntry(mq.VHost{Name: e.VHost})
	}
	return e.Kind == registry.Queue && e.Revision == adopted
}

// CheckPortable validates a portable entry from another cluster, as far as that is possible in any state.
func CheckPortable(e registry.Entry) error {
	r := contents(e)
	var canonical registry.Entry
	var refusal error
	switch e.Kind {
	case registry.VHost:
		v := readVHost(e, r)
		canonical, refusal = vhostEntry(v), CheckVHost(v)
	case registry.Policy:
		p := readPolicy(e, r)
		canonical, refusal = policyEntry(p), CheckPolicy(p)
	case registry.Parameter:
		p := ParameterOf(e)
		canonical, refusal = parameterEntry(p), CheckParameter(p)
		if p.IdentifiesCluster() {
			refusal = mq.Refuse(mq.PreconditionFailed, "it identifies the other cluster")
		}
		r = contents(registry.Entry{}) // CheckParameter has read the value
	case registry.Exchange:
		x := readExchange(e, r)
		canonical, refusal = exchangeEntry(x), CheckExchange(x)
		if reserved(e.Name) {
			refusal = reservedName(subject{"exchange", x.Name})
		}
	case registry.Queue:
		q := readQueue(e, r)
		canonical, refusal = portableQueue(q), checkStoredQueue(q.Queue)
	case registry.QueueBinding, registry.ExchangeBinding:
		b := readBinding(e.Key, r)
		canonical, refusal = registry.Entry{Key: bindingKey(b)}, CheckBinding(b)
	}
	if r.End() != nil || canonical != e || e.VHost == "" {
		return mq.Refuse(mq.PreconditionFailed, "the definition is malformed")
	}
	return refusal
}

func portableQueue(q queue) registry.Entry {
	revision := declared
	if q.adopted {
		revision = adopted
	}
	e := withOrigin(queueEntry(q.QueueDefinition, mq.QueueID{}, mq.Owner{}, revision), min(q.Origin, mq.OriginAdopted))
	if q.Subscription != "" {
		return withSource(e, q.Topic, mq.QueueID{})
	}
	return e
}

// checkStoredQueue is CheckQueue for a queue that may have a generated name, or predate the rules for its type.
func checkStoredQueue(q *mq.Queue) error {
	d := q.QueueDefinition
	if d.Name.Name == "" {
		return mq.Refuse(mq.PreconditionFailed, "the queue has no name")
	}
	if q.DeclaredSource() != q.Source() && q.Subscription != "" {
		return invalidArgument(subject{"queue", d.Name}, mq.SourceArgument, "the queue reads another topic")
	}
	if strings.HasPrefix(d.Name.Name, mq.GeneratedPrefix) || d.Name.Name == mq.DelayQueue {
		d.Name.Name = strings.TrimPrefix(d.Name.Name, registry.ReservedPrefix)
	}
	if predatesStrictRules(q) {
		return cmp.Or(checkDeclaration(d), checkArguments(withoutForeignArguments(d)))
	}
	return CheckQueue(d)
}

// Import creates or replaces an entry that CheckPortable has accepted. stored is the topic of a queue, or of a
// binding's queue. A switchover does not hold it back, and neither does it hold back Discard.
func (t *Topology) Import(ctx context.Context, e registry.Entry, stored *metadata.Topic) error {
	err := t.current(ctx, e.VHost)
	if err == nil && get(t, t.vhosts, e.VHost) == nil && e.Kind != registry.VHost {
		err = noVHost(e.VHost)
	}
	if err != nil {
		return err
	}
	switch e.Kind {
	case registry.Queue:
		return t.importQueue(ctx, e, stored)
	case registry.QueueBinding, registry.ExchangeBinding:
		return t.importBinding(ctx, e, stored)
	}
	return t.execute(ctx, registry.Put, e)
}

func (t *Topology) importQueue(ctx context.Context, e registry.Entry, stored *metadata.Topic) error {
	q := QueueOf(e)
	if q.Subscription == "" {
		if err := t.checkTopic(q.QueueDefinition, stored); err != nil {
			return err
		}
		e.ID = stored.ID
	} else {
		sub, ok := t.subscriptionOf(q.Name)
		if !ok || sub.Topic.ID != stored.ID {
			return mq.Refuse(mq.NotFound, "the settings of its subscription are not copied")
		}
		e = withTopicID(e, stored.ID)
		e.ID = sub.ID()
	}
	if _, err := t.lookup(ctx, q.Name); err != nil { // it removes the entry of a deleted topic
		return err
	}
	return t.execute(ctx, registry.Put, e)
}

func (t *Topology) importBinding(ctx context.Context, e registry.Entry, stored *metadata.Topic) error {
	b := readBinding(e.Key, contents(e))
	source, destination := nameOf(e.Key), mq.Name{VHost: e.VHost, Name: e.Destination}
	x := get(t, t.exchanges, source)
	if x == nil {
		return notFound("exchange", source)
	}
	if err := cmp.Or(checkBindingTo(x.Exchange, b), t.checkRestriction(b)); err != nil {
		return err
	}
	if b.ToExchange && get(t, t.exchanges, destination) == nil {
		return notFound("exchange", destination)
	}
	if !b.ToExchange {
		q := get(t, t.queues, destination)
		if q.Queue == nil || q.ID != stored.ID { // the ID of a subscription is not that of its topic
			return notFound("queue", destination)
		}
		e.ID = q.ID
	}
	return t.execute(ctx, registry.Create, e)
}

// Discard removes an entry of this cluster. A queue keeps its topic.
func (t *Topology) Discard(ctx context.Context, e registry.Entry) error {
	verb := registry.Delete
	if e.Kind == registry.Exchange {
		verb = registry.DeleteUnused
	}
	return t.execute(ctx, verb, registry.Entry{Key: e.Key, ID: e.ID})
}

// IsConflict reports whether Import or Discard has failed because of a concurrent change.
func IsConflict(err error) bool { return errors.Is(err, errConflict) }

// withPolicy returns the policies of a virtual host, and what they would be if one had the definition in next. next is
// nil for the deletion of the policy.
func (t *Topology) withPolicy(name registry.Key, next *registry.Entry) (before, after policies) {
	before = t.policiesOf(name.VHost)
	after = slices.DeleteFunc(slices.Clone(before), func(p *policy) bool { return p.is(name) })
	if next != nil {
		definition := readPolicy(*next, contents(*next))
		compiled, _ := compilePattern(definition.Pattern) // CheckPortable has accepted it
		after = append(after, &policy{definition, t.pacers.pace(t.ctx, tenancy.Of(name.VHost), compiled)})
		slices.SortFunc(after, byPriority)
	}
	return before, after
}

// ChangesAlternate reports whether a change of a policy would give one of some exchanges another alternate exchange.
// See withPolicy.
func (t *Topology) ChangesAlternate(name registry.Key, next *registry.Entry, exchanges map[mq.Name]bool) bool {
	_, after := t.withPolicy(name, next)
	for n := range exchanges {
		if x := t.exchangeAsItIs(n); x != nil && n.VHost == name.VHost {
			old := x.alternate
			x.setPolicy(after.choose(t.ctx, exchangeTarget(n)))
			if (old == nil) != (x.alternate == nil) || old != nil && *old != *x.alternate {
				return true
			}
		}
	}
	return false
}

// exchangeAsItIs returns a copy of an exchange without its bindings, or nil.
func (t *Topology) exchangeAsItIs(name mq.Name) *exchange {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if x := t.exchanges[name]; x != nil {
		return &exchange{Exchange: x.Exchange, alternate: x.alternate}
	}
	return nil
}

// AffectedByPolicy returns the first of some queues to which a policy applies now, or would apply after a change. It
// returns nil if there is none. See withPolicy.
func (t *Topology) AffectedByPolicy(name registry.Key, next *registry.Entry, queues []*mq.Queue) *mq.Queue {
	before, after := t.withPolicy(name, next)
	for _, q := range queues {
		if q.Name.VHost != name.VHost || keepsTopic(q) || q.IsScheduler() {
			continue
		}
		for _, list := range []policies{before, after} {
			if p := list.choose(t.ctx, queueTarget(q)); p.regular.is(name) || p.operator.is(name) {
				return q
			}
		}
	}
	return nil
}
