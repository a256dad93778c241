package queueadmin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
)

const (
	// targetsMax bounds the dead-letter targets of one queue, which an exchange can make many.
	targetsMax = 100
	// topologyWait is how long the search for routes waits for the AMQP topology.
	topologyWait = 3 * time.Second

	deadLetterSetting      = "queue.dead.letter.topic"
	shareDeadLetterSetting = "errors.deadletterqueue.topic.name"
)

// route leads from a queue or subscription to the topics that can get its dead letters.
type route struct {
	// amqpName is the name by which x-death knows the source. It is empty without a dead-letter exchange.
	amqpName string
	targets  []string // sorted; routes may share the slice
}

// routes has what the caller can see of the dead-letter routes from and to some queues.
type routes struct {
	bySource map[api.QueueRef]route
	// queues has the queues and subscriptions whose settings have been read. The value is true for a queue.
	queues map[api.QueueRef]bool
	// unlisted counts the sources of a queue that bySource lacks, because there are too many.
	unlisted map[api.QueueRef]int
	// incomplete says that the routes through dead-letter exchanges are missing.
	incomplete bool
}

func newRoutes() routes {
	return routes{bySource: map[api.QueueRef]route{}, queues: map[api.QueueRef]bool{}, unlisted: map[api.QueueRef]int{}}
}

// findRoutes reads the three places that define routes. The settings of a queue hold Flotilla's dead-letter topic and
// the redrive policy of SQS. Those of a subscription hold the dead-letter policy of Pub/Sub. The AMQP topology holds
// the dead-letter exchanges of AMQP and JMS queues.
//
// It reads only the settings that concern refs, because a cluster can have 100,000 subscriptions.
func findRoutes(ctx context.Context, b api.Broker, refs []api.QueueRef) (routes, error) {
	r := newRoutes()
	for _, ref := range refs {
		if !r.addQueue(ctx, b, ref) && ref.Subscription != "" {
			r.addSubscription(ctx, b, ref)
		}
	}
	for _, ref := range refs {
		if err := r.addSources(ctx, b, ref); err != nil {
			return r, err
		}
	}
	r.addTopology(ctx, b)
	return r, nil
}

func (r *routes) addTopology(ctx context.Context, b api.Broker) {
	ctx, cancel := context.WithTimeout(ctx, topologyWait)
	defer cancel()
	d, err := ops.Invoke(ctx, b, mq.OpDescribeTopology, mq.Topology.DescribeTopology, mq.Scope{})
	r.incomplete = err != nil
	r.addExchanges(&d)
}

// addQueue reports whether ref is a queue that the caller may describe, and adds its route.
func (r *routes) addQueue(ctx context.Context, b api.Broker, ref api.QueueRef) bool {
	if isQueue, known := r.queues[ref]; known {
		return isQueue
	}
	hiddenGroup := ref.Subscription != "" && !may(b, api.OpDescribe, api.ResourceGroup, ref.Subscription)
	if hiddenGroup || !may(b, api.OpDescribe, api.ResourceTopic, ref.Queue) {
		return false
	}
	q, err := b.DescribeQueue(ctx, cmp.Or(ref.Subscription, ref.Queue))
	if err != nil || q.Ref() != ref { // routeOf reports why a queue cannot be described
		return false
	}
	r.queues[ref] = true
	if q.DeadLetter != "" {
		r.bySource[ref] = route{targets: []string{q.DeadLetter}}
	}
	return true
}

// addSubscription adds the route of a subscription that is not a queue, or else that of the queue that it reads.
func (r *routes) addSubscription(ctx context.Context, b api.Broker, ref api.QueueRef) {
	if may(b, api.OpDescribe, api.ResourceGroup, ref.Subscription) {
		s, err := b.DescribeSubscription(ctx, ref.Subscription)
		if err == nil && s.Topic == ref.Queue && s.Settings[deadLetterSetting] != "" {
			r.queues[ref] = false
			r.bySource[ref] = route{targets: []string{s.Settings[deadLetterSetting]}}
			return
		}
	}
	r.addQueue(ctx, b, api.QueueRef{Queue: ref.Queue})
}

// addSources adds the queues and subscriptions whose settings name a queue as their dead-letter topic.
func (r *routes) addSources(ctx context.Context, b api.Broker, target api.QueueRef) error {
	if target.Subscription != "" || !may(b, api.OpDescribe, api.ResourceTopic, target.Queue) {
		return nil
	}
	inputs, err := readers.InputsOf(ctx, b, target.Queue)
	r.unlisted[target] = int(inputs.DeadLetters.Omitted)
	for _, e := range inputs.DeadLetters.Entries {
		source := api.QueueRef{Queue: e.Topic}
		if e.Kind != readers.Queue {
			source.Subscription = e.Name
		}
		if _, known := r.queues[source]; !known && e.Topic != "" {
			r.queues[source] = e.Kind == readers.Queue || e.Kind == readers.Subscription
			r.bySource[source] = route{targets: []string{target.Queue}}
		}
	}
	return err
}

// addExchanges adds the queues that have a dead-letter exchange. The exchange replaces a dead-letter topic, which stays
// a target because it may hold earlier dead letters.
func (r *routes) addExchanges(d *mq.Definitions) {
	graph := newExchangeGraph(d)
	for i := range d.Queues {
		q := &d.Queues[i]
		if q.Settings.DeadLetterExchange == nil {
			continue
		}
		ref := api.QueueRef{Queue: cmp.Or(q.Topic, q.Name.Topic()), Subscription: q.Subscription}
		if q.Topic != "" {
			r.queues[ref] = true
		}
		targets := graph.targetsOf(q)
		if earlier := r.bySource[ref].targets; len(earlier) > 0 {
			targets = slices.Compact(slices.Sorted(slices.Values(slices.Concat(earlier, targets))))
		}
		r.bySource[ref] = route{amqpName: q.Name.Name, targets: targets}
	}
}

// exchangeGraph finds the queues that a dead-letter exchange can lead to.
type exchangeGraph struct {
	exchanges map[mq.Name]*mq.Exchange
	topics    map[mq.Name]string // of the durable queues
	// bindings has all bindings by their exchange and the key that they need. all has them by their exchange alone.
	bindings map[routing][]*mq.Binding
	all      map[mq.Name][]*mq.Binding
	found    map[routing][]string
}

// routing is an exchange and a routing key. Without fixed, it stands for any key.
type routing struct {
	exchange mq.Name
	key      string
	fixed    bool
}

func newExchangeGraph(d *mq.Definitions) *exchangeGraph {
	g := &exchangeGraph{exchanges: map[mq.Name]*mq.Exchange{}, topics: map[mq.Name]string{},
		bindings: map[routing][]*mq.Binding{}, all: map[mq.Name][]*mq.Binding{}, found: map[routing][]string{}}
	for i := range d.Exchanges {
		g.exchanges[d.Exchanges[i].Name] = &d.Exchanges[i]
	}
	for i := range d.Queues {
		if q := &d.Queues[i]; q.Topic != "" && q.Subscription == "" {
			g.topics[q.Name] = q.Topic
		}
	}
	for i := range d.Bindings {
		b := &d.Bindings[i]
		needs := routing{exchange: mq.Name{VHost: b.VHost, Name: b.Source}}
		if x := g.exchanges[needs.exchange]; x != nil && needsExactKey(x.Type, b.Key) {
			needs.key, needs.fixed = b.Key, true
		}
		g.bindings[needs] = append(g.bindings[needs], b)
		g.all[needs.exchange] = append(g.all[needs.exchange], b)
	}
	return g
}

// needsExactKey reports whether a binding passes only the messages whose routing key equals its own. Every other
// binding counts as one that may pass a dead letter.
func needsExactKey(exchangeType, key string) bool {
	return exchangeType == "direct" || exchangeType == "topic" && !strings.ContainsAny(key, "*#")
}

// targetsOf returns the sorted topics that a queue's dead letters can reach.
func (g *exchangeGraph) targetsOf(q *mq.Queue) []string {
	start := routing{exchange: mq.Name{VHost: q.Name.VHost, Name: *q.Settings.DeadLetterExchange}}
	if key := q.Settings.DeadLetterKey; key != nil {
		start.key, start.fixed = *key, true
	}
	targets, known := g.found[start]
	if !known {
		targets = g.follow(start)
		g.found[start] = targets
	}
	return targets
}

func (g *exchangeGraph) follow(start routing) []string {
	if start.exchange.Name == "" { // the default exchange leads to the queue that the key names
		if !start.fixed {
			return nil
		}
		name := mq.Name{VHost: start.exchange.VHost, Name: start.key}
		return []string{cmp.Or(g.topics[name], name.Topic())}
	}
	var targets []string
	seen := map[mq.Name]bool{start.exchange: true}
	pending := []mq.Name{start.exchange}
	visit := func(name string) {
		if next := (mq.Name{VHost: start.exchange.VHost, Name: name}); !seen[next] {
			seen[next] = true
			pending = append(pending, next)
		}
	}
	for i := 0; i < len(pending) && len(targets) < targetsMax; i++ {
		at := pending[i]
		exact, others := g.bindings[routing{at, start.key, true}], g.bindings[routing{exchange: at}]
		if !start.fixed {
			exact, others = nil, g.all[at]
		}
		for _, b := range slices.Concat(exact, others[:min(len(others), targetsMax)]) {
			if b.ToExchange {
				visit(b.Destination)
			} else if topic := g.topics[mq.Name{VHost: b.VHost, Name: b.Destination}]; topic != "" {
				targets = append(targets, topic)
			}
		}
		if x := g.exchanges[at]; x != nil && len(exact) == 0 {
			if alternate, ok := x.Alternate(); ok {
				visit(alternate)
			}
		}
	}
	slices.Sort(targets)
	targets = slices.Compact(targets)
	return targets[:min(len(targets), targetsMax)]
}

// routeOf returns the route of a queue or subscription, or an error if the caller may not describe it.
func (r *routes) routeOf(ctx context.Context, b api.Broker, ref api.QueueRef) (route, error) {
	if _, listed := r.queues[ref]; listed {
		return r.bySource[ref], nil
	}
	if _, err := b.CountMessages(ctx, ref); err != nil || ref.Subscription == "" {
		return route{}, err
	}
	// The settings of other subscriptions and of share groups are in no list.
	if may(b, api.OpDescribeConfigs, api.ResourceGroup, ref.Subscription) {
		settings, err := b.GroupSettings(ctx, ref.Subscription)
		if err != nil && api.CodeOf(err) != api.CodeUnknownGroup {
			return route{}, err
		}
		for _, s := range settings {
			if s.Value != "" && (s.Key == deadLetterSetting || s.Key == shareDeadLetterSetting) {
				return route{targets: []string{s.Value}}, nil
			}
		}
	}
	if own := r.bySource[api.QueueRef{Queue: ref.Queue}]; own.amqpName == "" {
		return own, nil // a subscription inherits the dead-letter topic of its queue
	}
	return route{}, nil
}

// may asks before a call, so that a list that is refreshed does not fill the audit log with refusals.
func may(b api.Broker, op api.Operation, resource api.ResourceType, name string) bool {
	return b.AuthorizedOperations(resource, name)&(1<<op) != 0
}
