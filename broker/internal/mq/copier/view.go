package copier

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/mq/topology"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// copiedKinds are the kinds of definitions, in the order in which a target stores them.
var copiedKinds = []registry.Kind{
	registry.VHost, registry.Policy, registry.Exchange, registry.Queue, registry.QueueBinding, registry.ExchangeBinding,
	registry.Parameter,
}

// view is one version of this cluster's registry.
type view struct {
	state *metadata.State
	// definitions are the durable entries, in key order. A queue that has lost its topic is left out, with its bindings.
	definitions []*definition
	byKey       map[registry.Key]*definition
	volatile    map[registry.Key]bool // the queues that are not durable
	used        map[registry.Key]bool // the entries on which others depend
	records     []*registry.Entry
	alternates  map[mq.Name]string // by exchange
}

// definition is a durable entry of this cluster.
type definition struct {
	*registry.Entry
	portable registry.Entry
	digest   digest
	// queue and topic are set for a queue, and for a binding to one.
	queue *mq.Queue
	topic *metadata.Topic
}

// follows reports whether a definition belongs to a queue whose topic a mirror keeps read-only.
func (d *definition) follows(link *metadata.Mirror) bool {
	return d.topic != nil && d.topic.ReadOnly() && d.topic.Mirror.Link == link.Name
}

func (c *Copier) view(ctx context.Context) (*view, error) {
	entries, err := c.registry.Entries(ctx)
	if err != nil {
		return nil, err
	}
	v := &view{state: c.metadata(), byKey: map[registry.Key]*definition{}, volatile: map[registry.Key]bool{},
		used: map[registry.Key]bool{}, alternates: c.registry.Alternates()}
	slices.SortFunc(entries, func(a, b *registry.Entry) int { return a.Compare(b.Key) })
	for _, e := range entries {
		if e.Kind == registry.Copies {
			v.records = append(v.records, e)
		} else if e.Kind != registry.Lease {
			v.add(e)
		}
	}
	return v, nil
}

// add must be called in key order.
func (v *view) add(e *registry.Entry) {
	for _, parent := range e.Parents() {
		v.used[parent] = true
	}
	d := &definition{Entry: e}
	switch {
	case e.Kind == registry.Queue && e.Owner.Epoch != 0:
		v.volatile[e.Key] = true
	case e.Kind == registry.Queue:
		d.queue, d.topic = topology.QueueOf(*e), topology.TopicOfQueue(v.state, nameOf(e.Key), e.ID)
	case e.Kind == registry.QueueBinding:
		if to := v.byKey[queueKeyOf(e.Key)]; to != nil {
			d.queue, d.topic = to.queue, to.topic
		}
	}
	if hasQueue(e.Key) && d.topic == nil {
		return
	}
	if e.Kind == registry.Parameter && topology.ParameterOf(*e).IdentifiesCluster() {
		return
	}
	d.portable = topology.Portable(*e)
	d.digest = digestOf(d.portable)
	v.definitions = append(v.definitions, d)
	v.byKey[e.Key] = d
}

// exchangesLeadingTo returns the exchanges from which a message can reach a queue whose topic is selected.
func (v *view) exchangesLeadingTo(selected func(*metadata.Topic) bool) map[mq.Name]bool {
	var todo []mq.Name
	sources := map[mq.Name][]mq.Name{} // by destination
	for _, d := range v.definitions {
		switch d.Kind {
		case registry.QueueBinding:
			if selected(d.topic) {
				todo = append(todo, nameOf(d.Key))
			}
		case registry.ExchangeBinding:
			sources[destinationOf(d.Key)] = append(sources[destinationOf(d.Key)], nameOf(d.Key))
		}
	}
	for x, alternate := range v.alternates {
		to := mq.Name{VHost: x.VHost, Name: alternate}
		sources[to] = append(sources[to], x)
	}
	found := map[mq.Name]bool{}
	for ; len(todo) > 0; todo = todo[1:] {
		if x := todo[0]; !found[x] {
			found[x] = true
			todo = append(todo, sources[x]...)
		}
	}
	return found
}

func hasQueue(k registry.Key) bool {
	return k.Kind == registry.Queue || k.Kind == registry.QueueBinding
}

func nameOf(k registry.Key) mq.Name { return mq.Name{VHost: k.VHost, Name: k.Name} }

func destinationOf(k registry.Key) mq.Name { return mq.Name{VHost: k.VHost, Name: k.Destination} }

// queueKeyOf returns the key of a binding's queue.
func queueKeyOf(k registry.Key) registry.Key {
	return registry.Key{Kind: registry.Queue, VHost: k.VHost, Name: k.Destination}
}

// exchangesOf returns the exchanges that a key names.
func exchangesOf(k registry.Key) []mq.Name {
	switch k.Kind {
	case registry.Exchange, registry.QueueBinding:
		return []mq.Name{nameOf(k)}
	case registry.ExchangeBinding:
		return []mq.Name{nameOf(k), destinationOf(k)}
	}
	return nil
}

func byName(topics []*metadata.Topic) map[string]*metadata.Topic {
	out := make(map[string]*metadata.Topic, len(topics))
	for _, t := range topics {
		out[t.Name] = t
	}
	return out
}

// describe names an entry in the status of a mirror.
func describe(k registry.Key) (text string) {
	switch k.Kind {
	case registry.VHost:
		return fmt.Sprintf("the virtual host %.100q", k.VHost)
	case registry.Policy:
		text = fmt.Sprintf("the AMQP policy %.100q", k.Name)
		if k.Destination != "" {
			text = fmt.Sprintf("the AMQP operator policy %.100q", k.Name)
		}
	case registry.Parameter:
		text = fmt.Sprintf("the AMQP parameter %.100q", k.Name)
		if k.RoutingKey != "" {
			text += fmt.Sprintf(" of user %.100q", k.RoutingKey)
		}
	case registry.Exchange:
		text = fmt.Sprintf("the exchange %.100q", k.Name)
	case registry.Queue:
		text = fmt.Sprintf("the definition of the AMQP or JMS queue %.100q", k.Name)
	case registry.QueueBinding:
		text = fmt.Sprintf("a binding of queue %.100q to exchange %.100q", k.Destination, k.Name)
	default:
		text = fmt.Sprintf("a binding of exchange %.100q to exchange %.100q", k.Destination, k.Name)
	}
	if k.VHost != mq.DefaultVHost {
		text += fmt.Sprintf(" in virtual host %.100q", k.VHost)
	}
	return text
}

func isDefaultVHost(k registry.Key) bool {
	return k.Kind == registry.VHost && tenancy.Local(k.VHost) == mq.DefaultVHost
}
