package copier

import (
	"errors"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/mq/topology"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// write is a change of the target's registry.
type write struct {
	registry.Entry // portable, unless it is removed
	remove         bool
	topic          *metadata.Topic // of a queue or a binding that is stored
	probes         []probe         // the source must affirm them before a removal
}

// plan is the comparison of the target's registry with an export.
type plan struct {
	stores, removals []write // in key order
	// shared has the digests to record before these writes, with their tenants.
	shared           map[digest]tenancy.Key
	losses, warnings []string

	registry Registry
	round    module.Round
	local    *view
	source   *export
	topics   map[string]*metadata.Topic // of the round
	// replaceable has the digests of the definitions that follow the source: its tombstones, and the recorded ones.
	replaceable map[digest]bool
	exported    map[registry.Key]bool
	queueTopics map[registry.Key]*metadata.Topic // of the exported queues that this round copies
	lost        map[registry.Key]bool
	// ownQueues are the durable queues that are writable in this cluster, and ownRoutes the exchanges that lead to them.
	ownQueues []*mq.Queue
	ownRoutes map[mq.Name]bool
}

func (c *Copier) plan(r module.Round, local *view, source *export) *plan {
	writable := func(t *metadata.Topic) bool { return !t.ReadOnly() }
	p := &plan{registry: c.registry, round: r, local: local, source: source, topics: byName(r.Topics()),
		shared: map[digest]tenancy.Key{}, exported: map[registry.Key]bool{}, lost: map[registry.Key]bool{},
		queueTopics: map[registry.Key]*metadata.Topic{}, ownRoutes: local.exchangesLeadingTo(writable),
		replaceable: local.copiesOf(r.Link())}
	for _, d := range local.definitions {
		if p.replaceable[d.digest] {
			p.shared[d.digest] = tenancy.Of(d.VHost)
		}
		if d.Kind == registry.Queue && writable(d.topic) {
			p.ownQueues = append(p.ownQueues, d.queue)
		}
	}
	for _, d := range source.tombstones {
		p.replaceable[d] = true
	}
	for i, it := range source.items {
		p.exported[it.Key] = true
		if it.echo || !r.CopiesTenant(tenancy.Of(it.VHost)) {
			continue
		}
		err := source.checked[i]
		if err == nil {
			err = p.addItem(it)
		}
		if err != nil {
			p.lose(it.Key, err)
		}
	}
	for _, d := range local.definitions {
		if !p.exported[d.Key] && p.replaceable[d.digest] && r.CopiesTenant(tenancy.Of(d.VHost)) {
			p.addRemoval(d)
		}
	}
	return p
}

func (p *plan) lose(k registry.Key, reason error) {
	p.lost[k] = true
	p.losses = append(p.losses, fmt.Sprintf("%s: %v", describe(k), reason))
}

// addItem plans to store an item, unless the target has it. It returns the reason why the item cannot be copied.
func (p *plan) addItem(it item) error {
	topic := p.topicOf(it)
	if hasQueue(it.Key) && topic == nil {
		return nil
	}
	if it.Kind == registry.Queue {
		p.queueTopics[it.Key] = topic
	}
	have, id := p.local.byKey[it.Key], digestOf(it.Entry)
	own := have != nil && have.digest != id && !p.replaceable[have.digest]
	switch {
	case slices.ContainsFunc(it.Parents(), func(k registry.Key) bool { return k.Kind != registry.VHost && p.lost[k] }):
		return errors.New("one of its ends is not copied")
	case p.local.volatile[it.Key], have != nil && have.topic != nil && have.topic.ID != topic.ID:
		return errors.New("another queue has that name in this cluster")
	case have != nil && have.digest == id && have.Revision == it.Revision:
		p.shared[id] = tenancy.Of(it.VHost)
		return nil
	case own && topology.IsPlaceholder(it.Entry):
		return nil
	case own && it.Kind != registry.Queue && !topology.IsPlaceholder(*have.Entry):
		return errors.New("this cluster defines it differently")
	}
	if err := p.checkOwnQueues(it.Key, &it.Entry); err != nil {
		return err
	}
	if !p.source.refused[id] {
		p.shared[id] = tenancy.Of(it.VHost)
	}
	p.stores = append(p.stores, write{Entry: it.Entry, topic: topic})
	return nil
}

// topicOf returns the mirrored topic of a queue or of a binding's queue. It returns nil if the round does not copy the
// queue, and for other items.
func (p *plan) topicOf(it item) *metadata.Topic {
	if it.Kind == registry.QueueBinding {
		return p.queueTopics[queueKeyOf(it.Key)]
	}
	if it.Kind != registry.Queue {
		return nil
	}
	q := topology.QueueOf(it.Entry)
	t := p.topics[q.Topic]
	if t == nil || t.Mirror.SourceID != it.topicID || q.Subscription != "" && !p.round.CopiesGroup(q.Subscription) {
		return nil
	}
	return t
}

var errOwnRoutes = errors.New("it would change the routes to a queue that is writable in this cluster")

// checkOwnQueues refuses a change that would affect a writable queue. next is nil for a removal.
func (p *plan) checkOwnQueues(k registry.Key, next *registry.Entry) error {
	switch {
	case k.Kind == registry.Policy:
		if q := p.registry.AffectedByPolicy(k, next, p.ownQueues); q != nil {
			return fmt.Errorf("it would change the queue %.100q, which is writable in this cluster", q.Name.Name)
		}
		if p.registry.ChangesAlternate(k, next, p.ownRoutes) {
			return errOwnRoutes
		}
	case k.Kind == registry.Parameter && k.Destination == string(mq.VHostLimit):
		if slices.ContainsFunc(p.ownQueues, func(q *mq.Queue) bool { return q.Name.VHost == k.VHost }) {
			return errors.New("its virtual host has queues that are writable in this cluster")
		}
	case k.Kind == registry.Exchange && p.ownRoutes[nameOf(k)],
		k.Kind == registry.ExchangeBinding && p.ownRoutes[destinationOf(k)]:
		return errOwnRoutes
	}
	return nil
}

// addRemoval plans to remove a shared definition that the export lacks.
func (p *plan) addRemoval(d *definition) {
	w := write{Entry: *d.Entry, remove: true, probes: []probe{{name: mq.Name{VHost: d.VHost}}}}
	for _, x := range exchangesOf(d.Key) {
		w.probes = append(w.probes, probe{name: x})
	}
	switch {
	case isDefaultVHost(d.Key):
		return
	case d.topic == nil && p.local.used[d.Key]: // a later pass removes it if only shared definitions depend on it
		p.warnings = append(p.warnings, describe(d.Key)+" is missing at the source; it is kept, because it is in use")
		return
	case d.topic == nil:
		if err := p.checkOwnQueues(d.Key, nil); err != nil {
			p.losses = append(p.losses, fmt.Sprintf("the deletion of %s: %v", describe(d.Key), err))
			return
		}
	case !d.follows(p.round.Link()):
		return
	case d.queue.Subscription != "": // the entry goes with the subscription, whose deletion the mirror copies
		return
	case p.topics[d.topic.Name] == nil:
		w.probes = append(w.probes, probe{name: d.queue.Name, topicID: d.topic.Mirror.SourceID})
	default:
		w.probes = append(w.probes, probe{name: d.queue.Name})
	}
	p.removals = append(p.removals, w)
}
