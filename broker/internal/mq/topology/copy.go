package topology

import (
	"cmp"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/rate"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// This file maintains the broker's copy. The methods that put and drop objects need the write lock.

// vhost is immutable.
type vhost struct {
	mq.VHost
	policies policies
}

// exchange has an immutable definition.
type exchange struct {
	mq.Exchange
	alternate *string
	policy    string
	matcher   matcher
	meter     rate.Meter // of the messages that clients of this broker publish to it
}

// queue is a queue in the copy. The zero value is no queue.
type queue struct {
	*mq.Queue
	holder  mq.Owner // the lease of a volatile queue
	weight  int64    // of its entry, unless it is local
	policy  choice
	adopted bool
	local   bool // it has a generated name, and only its home knows it
	offered bool // it is local, but a command to register it may take effect

	implicit  bool // it is a plain topic without an entry, and not in the copy
	unlimited bool // it ignores the length limits of its policy

	defaultExchange *exchange // of its virtual host; nil unless the queue is in the copy
}

func newQueue(name mq.Name, id mq.QueueID, holder mq.Owner) queue {
	q := &mq.Queue{ID: id, Home: holder.Broker, Settings: noSettings}
	q.Name = name
	switch {
	case holder.Epoch == 0:
		q.Durable, q.Topic, q.TopicID, q.Home = true, name.Topic(), id, api.NoBroker
	case holder.Serial != 0:
		q.Exclusive, q.Owner = true, holder
	}
	return queue{Queue: q, holder: holder}
}

var predeclared = map[string]string{
	"": direct, "amq.direct": direct, "amq.fanout": fanout, "amq.topic": topic, "amq.headers": headers,
	"amq.match": headers, traceExchange: topic,
}

const traceExchange = "amq.rabbitmq.trace"

func (t *Topology) drop(k registry.Key) {
	switch k.Kind {
	case registry.Exchange:
		delete(t.exchanges, nameOf(k))
	case registry.Queue:
		t.dropQueue(nameOf(k))
	case registry.QueueBinding, registry.ExchangeBinding:
		t.dropBinding(k)
	case registry.Parameter:
		delete(t.parameters, k)
	}
}

func (t *Topology) putVHost(v mq.VHost) {
	if tenancy.Of(v.Name) != tenancy.Default {
		delete(t.implicit, v.Name)
		wake.Up(t.sweeps) // it watches for the deletion of the tenant
	}
	if old := t.vhosts[v.Name]; old != nil {
		t.vhosts[v.Name] = &vhost{v, old.policies}
		return
	}
	t.vhosts[v.Name] = &vhost{VHost: v}
	for name, kind := range predeclared {
		t.putExchange(mq.Exchange{Name: mq.Name{VHost: v.Name, Name: name}, Type: kind, Durable: true,
			Internal: name == traceExchange}, choice{})
	}
}

func (t *Topology) dropVHost(name string) (evicted []*connection) {
	if name == mq.DefaultVHost {
		t.putVHost(mq.VHost{Name: name})
		return nil
	}
	delete(t.vhosts, name)
	delete(t.implicit, name)
	for x := range predeclared {
		delete(t.exchanges, mq.Name{VHost: name, Name: x})
	}
	for n := range t.queues {
		if n.VHost == name {
			t.dropQueue(n)
		}
	}
	for _, c := range t.connections {
		if c.VHost == name {
			evicted = append(evicted, c)
		}
	}
	return evicted
}

func (t *Topology) putExchange(definition mq.Exchange, p choice) {
	x := &exchange{Exchange: definition, matcher: newMatcher(definition)}
	x.setPolicy(p)
	t.exchanges[x.Name] = x
	bindings := t.bindings[x.Name] // a snapshot can replace an exchange and keep its bindings
	for _, k := range slices.SortedFunc(maps.Keys(bindings), registry.Key.Compare) {
		x.matcher.add(bindings[k])
	}
}

func (t *Topology) putBinding(k registry.Key, b *binding, weight int64) {
	t.dropBinding(k)
	source := nameOf(k)
	t.chargeEntry(registry.Entry{Key: k}, weight)
	if t.bindings[source] == nil {
		t.bindings[source] = map[registry.Key]*binding{}
	}
	t.bindings[source][k] = b
	if x := t.exchanges[source]; x != nil {
		x.matcher.add(b)
	}
}

func (t *Topology) dropBinding(k registry.Key) {
	t.forget(k)
	source := nameOf(k)
	b := t.bindings[source][k]
	if b == nil {
		return
	}
	if x := t.exchanges[source]; x != nil {
		x.matcher.remove(b)
	}
	b.removed = true
	if b.ToExchange {
		b.lastExchange = t.exchanges[b.destination()]
	}
	if delete(t.bindings[source], k); len(t.bindings[source]) == 0 {
		delete(t.bindings, source)
	}
}

// putQueue stores a queue whose policy is set. Call announce before unlocking.
func (t *Topology) putQueue(q queue) {
	if old := t.queues[q.Name]; old.Queue != nil && old.ID != q.ID {
		t.dropQueue(q.Name)
	}
	t.chargeQueue(q)
	q.defaultExchange = t.exchanges[mq.Name{VHost: q.Name.VHost}]
	t.queues[q.Name] = q
	switch c := t.connections[q.Owner]; {
	case q.Durable:
		t.byTopic[storedAs(q.Queue)] = q.Queue
		wake.Up(t.sweeps)
	case c != nil:
		c.queues[q.Name] = q.Queue
	case q.Exclusive && q.Home == t.route.ID:
		t.orphans[q.Name] = q.Queue
		wake.Up(t.sweeps)
	}
	t.unannounced = append(t.unannounced, q.Queue)
	if !q.local {
		t.queuesChanged.Notify()
	}
}

// storedAs is the key of a durable queue in Topology.byTopic.
func storedAs(q *mq.Queue) string { return cmp.Or(q.Subscription, q.Topic) }

// announce reports the final state of changed queues. A broker that catches up passes through old settings, and its
// queues must not drop messages by those.
func (t *Topology) announce() {
	for _, q := range t.unannounced {
		if t.queues[q.Name].Queue == q {
			t.cfg.Homes.QueueChanged(q)
		}
	}
	t.unannounced = nil
}

func (t *Topology) dropQueue(name mq.Name) {
	q := t.queues[name]
	if q.Queue == nil {
		return
	}
	t.forget(keyOf(registry.Queue, name))
	delete(t.queues, name)
	delete(t.byTopic, storedAs(q.Queue))
	delete(t.orphans, name)
	if c := t.connections[q.Owner]; c != nil {
		delete(c.queues, name)
	}
	t.cfg.Homes.QueueRemoved(q.Queue)
	if !q.local {
		t.queuesChanged.Notify()
	}
}
