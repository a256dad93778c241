package console

import (
	"cmp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/rate"
)

// flowExchangesDeep bounds the chains of exchanges that a diagram follows, on each side of the topic.
const flowExchangesDeep = 3

// flowRoutes indexes the AMQP topology for one diagram.
type flowRoutes struct {
	exchanges map[mq.Name]*mq.Exchange
	queues    map[mq.Name]*mq.Queue
	rates     map[mq.Name]float64
	// from has the bindings by their source, and into has those to exchanges by their destination.
	from, into map[mq.Name][]flowBinding
	// toTopic has the bindings to the diagram's topic, and own has the queues that read it.
	toTopic []flowBinding
	own     []*mq.Queue
}

// flowBinding is a binding, or the route to an alternate exchange.
type flowBinding struct {
	source, destination   mq.Name
	key                   string
	toExchange, alternate bool
}

func (b flowBinding) label() string {
	if b.alternate {
		return "(unrouted)"
	}
	return b.key
}

func newFlowRoutes(f *flowFacts) *flowRoutes {
	r := &flowRoutes{exchanges: map[mq.Name]*mq.Exchange{}, queues: map[mq.Name]*mq.Queue{}, rates: map[mq.Name]float64{},
		from: map[mq.Name][]flowBinding{}, into: map[mq.Name][]flowBinding{}}
	for _, e := range f.exchanges {
		r.rates[e.Name] = e.Rates.Of(rate.Published).PerSecond
	}
	for i := range f.routing.Queues {
		q := &f.routing.Queues[i]
		r.queues[q.Name] = q
		if q.Topic == f.topic.Name {
			r.own = append(r.own, q)
		}
	}
	for _, b := range f.routing.Bindings {
		r.bind(f.topic.Name, flowBinding{source: mq.Name{VHost: b.VHost, Name: b.Source}, key: b.Key,
			destination: mq.Name{VHost: b.VHost, Name: b.Destination}, toExchange: b.ToExchange})
	}
	for i := range f.routing.Exchanges {
		x := &f.routing.Exchanges[i]
		r.exchanges[x.Name] = x
		if alternate, _ := x.Alternate(); alternate != "" {
			r.bind(f.topic.Name, flowBinding{source: x.Name, destination: mq.Name{VHost: x.Name.VHost, Name: alternate},
				toExchange: true, alternate: true})
		}
	}
	return r
}

func (r *flowRoutes) bind(topic string, b flowBinding) {
	r.from[b.source] = append(r.from[b.source], b)
	if b.toExchange {
		r.into[b.destination] = append(r.into[b.destination], b)
	} else if r.topicOf(b.destination) == topic {
		r.toTopic = append(r.toTopic, b)
	}
}

// topicOf returns the topic that stores the messages of a destination. It is empty for a queue that is not durable.
func (r *flowRoutes) topicOf(destination mq.Name) string {
	if q := r.queues[destination]; q != nil && q.Subscription == "" {
		return q.Topic
	}
	return destination.Topic()
}

// carries reports whether a binding may route the dead letters of a queue. It rules out only a direct exchange's
// binding with another key than the one that all those dead letters have.
func (r *flowRoutes) carries(b flowBinding, q *mq.Queue) bool {
	x, key := r.exchanges[b.source], q.Settings.DeadLetterKey
	return key == nil || b.alternate || x == nil || x.Type != "direct" || b.key == *key
}

func (b *flowBuilder) addExchange(routes *flowRoutes, column int, name mq.Name) (_ *flowNode, drawn bool) {
	in := routes.rates[name]
	n := flowNode{Kind: "exchange", Name: cmp.Or(name.Name, "(default)"), Class: "exchange", active: in > 0,
		Detail: flowRate(in) + " published",
		Link:   link("/routing", "show", "bindings", "find", name.VHost+" "+name.Name+" ")}
	if x := routes.exchanges[name]; x != nil {
		n.Kind = x.Type + " exchange"
	}
	if name.VHost != mq.DefaultVHost {
		n.Kind += " in " + name.VHost
	}
	return b.add(flowGroup{column, "exchange"}, name.VHost, n, link("/routing", "show", "exchanges"))
}

// addInboundExchanges follows the bindings backwards from the topic, nearest first.
func (b *flowBuilder) addInboundExchanges(routes *flowRoutes) {
	type step struct {
		to       *flowNode
		bindings []flowBinding
	}
	nodes, followed := map[mq.Name]*flowNode{}, map[mq.Name][]flowBinding{}
	for todo := []step{{b.center, routes.toTopic}}; len(todo) > 0; todo = todo[1:] {
		to := todo[0].to
		for _, binding := range todo[0].bindings {
			var from *flowNode
			var drawn bool
			if to.column > -flowExchangesDeep {
				from, drawn = b.addExchange(routes, to.column-1, binding.source)
			} else {
				from = b.omit(flowGroup{to.column - 1, "binding"}, 1, link("/routing", "show", "bindings"))
			}
			from.connect(to, binding.label(), false)
			followed[binding.source] = append(followed[binding.source], binding)
			if drawn {
				nodes[binding.source], b.inbound[binding.source.Name] = from, from
				todo = append(todo, step{from, routes.into[binding.source]})
			}
		}
	}
	b.addRoutedDeadLetterSources(routes, nodes, followed)
}

// addRoutedDeadLetterSources draws the queues whose dead-letter exchange leads to the topic.
func (b *flowBuilder) addRoutedDeadLetterSources(
	routes *flowRoutes, exchanges map[mq.Name]*flowNode, followed map[mq.Name][]flowBinding,
) {
	for i := range b.routing.Queues {
		q := &b.routing.Queues[i]
		if q.Settings.DeadLetterExchange == nil {
			continue
		}
		exchange := mq.Name{VHost: q.Name.VHost, Name: *q.Settings.DeadLetterExchange}
		carries := func(binding flowBinding) bool { return routes.carries(binding, q) }
		var to *flowNode
		if queue, direct := namedDeadLetterQueue(q); direct && routes.topicOf(queue) == b.topic.Name {
			to = b.center
		} else if exchanges[exchange] != nil && slices.ContainsFunc(followed[exchange], carries) {
			to = exchanges[exchange]
		} else {
			continue
		}
		n := flowNode{Kind: "queue", Name: q.Name.Name, Link: link("/flow", "topic", q.Topic)}
		if q.Topic == "" {
			n.Link = link("/routing", "find", q.Name.Name)
		}
		from, _ := b.add(flowGroup{to.column - 1, "dead-letter source"}, q.Topic+" queue", n, "/routing")
		from.connect(to, "", true)
	}
}

// namedDeadLetterQueue returns the queue that gets a queue's dead letters through the default exchange.
func namedDeadLetterQueue(q *mq.Queue) (_ mq.Name, ok bool) {
	exchange, key := q.Settings.DeadLetterExchange, q.Settings.DeadLetterKey
	if exchange == nil || *exchange != "" || key == nil {
		return mq.Name{}, false
	}
	return mq.Name{VHost: q.Name.VHost, Name: *key}, true
}

// addMQTT draws the filters of a topic that stores MQTT messages, and the bridge between MQTT and amq.topic.
func (b *flowBuilder) addMQTT(routes *flowRoutes) {
	topicExchange := mq.Name{VHost: mq.DefaultVHost, Name: mq.TopicExchange}
	exchange := b.byID[flowID{noun: "exchange", scope: topicExchange.VHost, name: topicExchange.Name}]
	if b.inputs.MQTTBridge && exchange != nil {
		b.mqtt, _ = b.add(flowGroup{exchange.column - 1, "bridge"}, "", flowNode{Kind: "bridge", Name: "MQTT",
			Detail: "messages of MQTT clients", Link: "/mqtt", Class: "exchange"}, "")
		b.mqtt.connect(exchange, "", false)
	}
	if !b.inputs.StoresMQTT {
		return
	}
	filters := cmp.Or(setting(b.topic.Settings, "mqtt.filters"), "MQTT topics")
	b.mqtt, _ = b.add(flowGroup{-1, "filter"}, "", flowNode{Kind: "MQTT filters", Name: filters, Link: "/mqtt",
		Class: "exchange", active: b.center.active}, "")
	b.mqtt.connect(b.center, "", false)
	if b.inputs.MQTTBridge {
		exchange, _ = b.addExchange(routes, -2, topicExchange)
		exchange.connect(b.mqtt, "MQTT bridge", false)
		b.inbound[mq.TopicExchange] = exchange
	}
}

// addDeadLetterExchange follows the bindings from a queue's dead-letter exchange to the queues that they reach.
func (b *flowBuilder) addDeadLetterExchange(routes *flowRoutes, reader *flowNode, q *mq.Queue) {
	if q.Settings.DeadLetterExchange == nil {
		return
	}
	if queue, direct := namedDeadLetterQueue(q); direct {
		reader.connect(b.addTarget(reader.column+1, queue.Name, routes.topicOf(queue)), "", true)
		return
	}
	first := mq.Name{VHost: q.Name.VHost, Name: *q.Settings.DeadLetterExchange}
	node, _ := b.addExchange(routes, reader.column+1, first)
	reader.connect(node, "", true)
	nodes := map[mq.Name]*flowNode{first: node}
	for todo := []mq.Name{first}; len(todo) > 0; todo = todo[1:] {
		from := nodes[todo[0]]
		for _, binding := range routes.from[todo[0]] {
			var to *flowNode
			switch name := binding.destination; {
			case from.others > 0 || !routes.carries(binding, q):
				continue
			case !binding.toExchange:
				to = b.addTarget(from.column+1, name.Name, routes.topicOf(name))
			case nodes[name] != nil:
				to = nodes[name]
			case from.column > flowExchangesDeep:
				to = b.omit(flowGroup{from.column + 1, "binding"}, 1, link("/routing", "show", "bindings"))
			default:
				to, _ = b.addExchange(routes, from.column+1, name)
				nodes[name], todo = to, append(todo, name)
			}
			from.connect(to, binding.label(), true)
		}
	}
}
