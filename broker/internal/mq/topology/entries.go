package topology

import (
	"maps"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// This file converts objects to registry entries and back. The values are a stored format: add fields at the end.

// The revisions of a queue's entry.
const (
	adopted  uint8 = iota // another protocol created the topic, and no client has declared the queue
	declared              // the definition is final
	consumed              // see mq.Queue.Consumed
)

func keyOf(kind registry.Kind, n mq.Name) registry.Key {
	return registry.Key{Kind: kind, VHost: n.VHost, Name: n.Name}
}

func nameOf(k registry.Key) mq.Name { return mq.Name{VHost: k.VHost, Name: k.Name} }

func putTable(b []byte, t mq.Table) []byte {
	if len(t) == 0 {
		return wire.PutBytes(b, nil)
	}
	return wire.PutBytes(b, mq.AppendTable(nil, t))
}

func readTable(r *wire.Reader) mq.Table {
	raw := r.Raw()
	if len(raw) == 0 {
		return nil
	}
	t, _, err := mq.ParseTable(raw)
	if err != nil {
		r.FailWith(err)
	}
	return t
}

func vhostEntry(v mq.VHost) registry.Entry {
	b := wire.PutList(wire.PutStrings(nil, v.Description, v.DefaultQueueType), v.Tags, wire.PutString)
	return registry.Entry{Key: registry.Key{Kind: registry.VHost, VHost: v.Name}, Value: string(b)}
}

func readVHost(e registry.Entry, r *wire.Reader) mq.VHost {
	return mq.VHost{Name: e.VHost, Description: r.Str(), DefaultQueueType: r.Str(), Tags: wire.List(r, 1, r.Str)}
}

// operatorMark is the Destination in the key of an operator policy.
const operatorMark = "operator"

func policyKey(p mq.Policy) registry.Key {
	k := keyOf(registry.Policy, p.Name)
	if p.Operator {
		k.Destination = operatorMark
	}
	return k
}

func policyEntry(p mq.Policy) registry.Entry {
	b := putTable(wire.PutInt(wire.PutStrings(nil, p.Pattern, p.ApplyTo), p.Priority), p.Definition)
	if p.Confined {
		b = wire.PutBool(b, true)
	}
	return registry.Entry{Key: policyKey(p), Value: string(b)}
}

func readPolicy(e registry.Entry, r *wire.Reader) mq.Policy {
	p := mq.Policy{Name: nameOf(e.Key), Pattern: r.Str(), ApplyTo: r.Str(), Priority: r.Int(), Definition: readTable(r),
		Operator: e.Destination == operatorMark}
	if r.More() {
		p.Confined = r.Bool()
	}
	return p
}

func exchangeEntry(x mq.Exchange) registry.Entry {
	b := putTable(wire.PutBool(wire.PutBool(wire.PutString(nil, x.Type), x.Durable), x.Internal), x.Arguments)
	return registry.Entry{Key: keyOf(registry.Exchange, x.Name), AutoDelete: x.AutoDelete, Value: string(b)}
}

func readExchange(e registry.Entry, r *wire.Reader) mq.Exchange {
	return mq.Exchange{Name: nameOf(e.Key), AutoDelete: e.AutoDelete, Type: r.Str(), Durable: r.Bool(),
		Internal: r.Bool(), Arguments: readTable(r)}
}

// queueEntry describes a queue. holder is zero for a durable queue, and has a Serial for an exclusive one.
func queueEntry(d mq.QueueDefinition, id mq.QueueID, holder mq.Owner, revision uint8) registry.Entry {
	return registry.Entry{Key: keyOf(registry.Queue, d.Name), ID: id, Owner: holder, Revision: revision,
		AutoDelete: d.AutoDelete, Value: string(putTable(nil, storedArguments(d)))}
}

// confinedArgument stands for mq.QueueDefinition.Confined among the stored arguments. The fields behind those are only
// for durable queues.
const confinedArgument = "x-flotilla-confined"

func storedArguments(d mq.QueueDefinition) mq.Table {
	if !d.Confined {
		return d.Arguments
	}
	stored := mq.Table{}
	maps.Copy(stored, d.Arguments)
	stored[confinedArgument] = true
	return stored
}

// withOrigin adds the origin to the entry of a durable queue. A known origin needs feature.QueuePolicies.
func withOrigin(e registry.Entry, origin mq.Origin) registry.Entry {
	if origin != mq.OriginUnknown {
		e.Value += string([]byte{byte(origin)})
	}
	return e
}

// withSource follows withOrigin in the entry of a queue that is a subscription. It needs feature.TopicQueues.
func withSource(e registry.Entry, topic string, topicID mq.QueueID) registry.Entry {
	e.Value += string(wire.PutBytes(wire.PutString(nil, topic), topicID[:]))
	return e
}

func readQueue(e registry.Entry, r *wire.Reader) queue {
	q := newQueue(nameOf(e.Key), e.ID, e.Owner)
	q.AutoDelete, q.Arguments, q.Consumed = e.AutoDelete, readTable(r), e.Revision == consumed
	if q.Arguments[confinedArgument] == true {
		q.Confined = true
		delete(q.Arguments, confinedArgument)
	}
	q.adopted, q.Stream = e.Revision == adopted, isStream(q.QueueDefinition)
	if r.More() {
		q.Origin = mq.Origin(r.Byte())
	}
	if r.More() {
		q.Subscription = q.Topic
		q.Topic = r.Str()
		copy(q.TopicID[:], r.Raw())
	}
	return q
}

func bindingKey(b mq.Binding) registry.Key {
	k := registry.Key{Kind: registry.QueueBinding, VHost: b.VHost, Name: b.Source, Destination: b.Destination,
		RoutingKey: b.Key, Arguments: string(putTable(nil, b.Arguments))}
	if b.ToExchange {
		k.Kind = registry.ExchangeBinding
	}
	return k
}

func readBinding(k registry.Key, r *wire.Reader) mq.Binding {
	return mq.Binding{VHost: k.VHost, Source: k.Name, Destination: k.Destination, Key: k.RoutingKey,
		ToExchange: k.Kind == registry.ExchangeBinding, Arguments: readTable(r)}
}

// contents returns a reader for the functions above. An entry has a value or arguments, never both.
func contents(e registry.Entry) *wire.Reader {
	return new(wire.NewReader([]byte(e.Value + e.Arguments)))
}

func reserved(name string) bool { return strings.HasPrefix(name, registry.ReservedPrefix) }
