package amqp10

import (
	"cmp"
	"math"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
	"github.com/flotilla-log/flotilla/broker/internal/mq/jms"
)

// The capabilities of a shared subscription, and of one whose name does not belong to a client ID.
const shared, global codec.Symbol = "shared", "global"

var supportedOutcomes = []codec.Symbol{
	"amqp:accepted:list", "amqp:rejected:list", "amqp:released:list", "amqp:modified:list",
}

// subscriptionName removes the suffix that makes the names of a shared subscription's links differ.
func subscriptionName(link string) string {
	name, _, _ := strings.Cut(link, "|")
	return name
}

// setSource fills in the subscription that an attach describes, and returns the source for the broker's attach.
func (k *consumer) setSource(a *attachment) (codec.Value, error) {
	t, err := parseTerminus(a.source, codec.Source)
	if err != nil {
		return nil, err
	}
	sub := &k.subscription
	if sub.Destination, err = k.resolve(&t); err != nil {
		return nil, err
	}
	switch kind := sub.Destination.Kind; {
	case kind == 0:
		return nil, notFound.errorf("the source has no address")
	case isTopic(kind) || kind == jms.Exchange && !namesQueue(sub.Destination):
		sub.Durable, sub.Shared = t.durability > 0, t.capabilities.Has(shared)
		if t.distribution = "copy"; sub.Shared {
			sub.Name, sub.Global = subscriptionName(a.name), t.capabilities.Has(global)
		} else if sub.Durable {
			sub.Name = a.name
		}
	default:
		sub.Browse = t.distribution == "copy"
	}
	if priority, ok := a.properties.Lookup("priority").Int(); ok {
		sub.Priority = int32(min(max(priority, math.MinInt32), math.MaxInt32))
	}
	k.defaultVerb = cmp.Or(verbOf(t.defaultOutcome), k.defaultVerb)
	filters, err := k.setFilters(t.filters)
	if err != nil {
		return nil, err
	}
	ofStream, err := k.setStreamFilters(&t)
	return k.encodeSource(&t, append(filters, ofStream...)), err
}

// setFilters returns the filters that are in effect. The client learns from their absence that others are not.
func (k *consumer) setFilters(requested codec.Value) (applied codec.Map, err error) {
	sub := &k.subscription
	for name, filter := range requested.Entries() {
		switch d, v := filter.Described(); d {
		case codec.SelectorFilter:
			if !v.IsText() || sub.Selector != "" {
				return nil, invalidField.errorf("a source can have one selector, which must be a string")
			}
			sub.Selector = v.Text()
		case codec.NoLocalFilter:
			sub.NoLocal = true
		default:
			continue
		}
		applied = append(applied, name, filter)
	}
	return applied, nil
}

// findSource is setSource for an attach without a source, which asks for the durable subscription of its name.
func (k *consumer) findSource(a *attachment) (codec.Value, error) {
	sub, err := k.model.FindSubscription(a.name, a.desired.Has(global))
	if name := subscriptionName(a.name); err != nil && !fatal(err) && name != a.name {
		sub, err = k.model.FindSubscription(name, a.desired.Has(global))
	}
	if err != nil {
		return nil, err
	}
	k.subscription = sub
	var filters codec.Map
	if sub.Selector != "" {
		filters = append(filters, codec.Symbol("jms-selector"), codec.Value(codec.SelectorFilter.Append(nil, sub.Selector)))
	}
	if sub.NoLocal {
		filters = append(filters, codec.Symbol("no-local"), codec.NoLocalFilter.With())
	}
	t := terminus{address: addressOf(sub.Destination), durability: 2, expiry: "never", distribution: "copy"}
	return k.encodeSource(&t, filters), nil
}

func (k *consumer) encodeSource(t *terminus, filters codec.Map) codec.Value {
	sub := &k.subscription
	capabilities := []codec.Symbol{kindCapabilities[jmsKind(sub.Destination)]}
	if sub.Shared {
		capabilities = append(capabilities, shared)
	}
	if sub.Global {
		capabilities = append(capabilities, global)
	}
	var filterSet any
	if filters != nil {
		filterSet = filters
	}
	return t.encode(codec.Source, optional(codec.Symbol(t.distribution)), filterSet, outcomeOf[k.defaultVerb],
		supportedOutcomes, capabilities)
}
