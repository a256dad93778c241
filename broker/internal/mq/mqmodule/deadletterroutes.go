package mqmodule

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// deadLetterRoute is an exchange that gets dead letters. Unless keyed is set, they keep their own routing keys.
type deadLetterRoute struct {
	exchange mq.Name
	key      string
	keyed    bool
}

// deadLetterTopics returns the topics of the queues that dead-letter exchanges lead to. It leaves out retry loops, in
// which two queues pass their dead letters to each other, and the message TTL of one starts the next attempt. Without a
// TTL, the dead letters stay until somebody rejects them. It also returns the loops that have a queue without a TTL.
func deadLetterTopics(d *mq.Definitions) (map[string]bool, []module.RetryLoop) {
	routes, exchanges := deadLetterRoutes(d.Queues), exchangesOf(d)
	targets := map[deadLetterRoute]map[string]bool{}
	for _, r := range routes {
		if targets[r] == nil {
			targets[r] = exchanges.topicsBehind(r)
		}
	}
	topics, hasTTL := map[string]bool{}, map[string]bool{}
	for i := range d.Queues {
		hasTTL[d.Queues[i].Name.Topic()] = d.Queues[i].Settings.MessageTTL != mq.Unlimited
	}
	between := map[[2]deadLetterRoute]module.RetryLoop{} // the queues behind the first route that have the second
	for r, reached := range targets {
		for topic := range reached {
			topics[topic] = true
			next, ok := routes[topic]
			if !ok || next == r {
				continue
			}
			pair := [2]deadLetterRoute{r, next}
			queues := between[pair]
			if hasTTL[topic] {
				queues.WithTTL = append(queues.WithTTL, topic)
			} else {
				queues.WithoutTTL = append(queues.WithoutTTL, topic)
			}
			between[pair] = queues
		}
	}
	var loops []module.RetryLoop
	for pair, queues := range between {
		back, closed := between[[2]deadLetterRoute{pair[1], pair[0]}]
		if !closed || len(queues.WithTTL) == 0 {
			continue
		}
		for _, topic := range slices.Concat(queues.WithTTL, back.WithoutTTL) {
			delete(topics, topic)
		}
		if len(back.WithoutTTL) > 0 {
			loops = append(loops, module.RetryLoop{WithTTL: queues.WithTTL, WithoutTTL: back.WithoutTTL})
		}
	}
	return topics, loops
}

// deadLetterRoutes returns the routes by the topics of their queues.
func deadLetterRoutes(queues []mq.Queue) map[string]deadLetterRoute {
	routes := map[string]deadLetterRoute{}
	for i := range queues {
		s := &queues[i].Settings
		if s.DeadLetterExchange == nil {
			continue
		}
		r := deadLetterRoute{exchange: mq.Name{VHost: queues[i].Name.VHost, Name: *s.DeadLetterExchange}}
		if s.DeadLetterKey != nil {
			r.key, r.keyed = *s.DeadLetterKey, true
		}
		routes[queues[i].Name.Topic()] = r
	}
	return routes
}

type exchangeGraph struct {
	bindings map[mq.Name][]mq.Binding
	direct   map[mq.Name]bool
}

func exchangesOf(d *mq.Definitions) exchangeGraph {
	g := exchangeGraph{map[mq.Name][]mq.Binding{}, map[mq.Name]bool{}}
	for _, b := range d.Bindings {
		source := mq.Name{VHost: b.VHost, Name: b.Source}
		g.bindings[source] = append(g.bindings[source], b)
	}
	for _, x := range d.Exchanges {
		g.direct[x.Name] = x.Type == "direct"
	}
	return g
}

// topicsBehind returns the topics of the queues that a route can lead to.
func (g exchangeGraph) topicsBehind(r deadLetterRoute) map[string]bool {
	topics, seen := map[string]bool{}, map[mq.Name]bool{}
	for todo := []mq.Name{r.exchange}; len(todo) > 0; todo = todo[1:] {
		exchange := todo[0]
		if seen[exchange] {
			continue
		}
		seen[exchange] = true
		if exchange.Name == "" && r.keyed {
			topics[mq.Name{VHost: exchange.VHost, Name: r.key}.Topic()] = true
		}
		for _, b := range g.bindings[exchange] {
			to := mq.Name{VHost: b.VHost, Name: b.Destination}
			switch {
			case r.keyed && g.direct[exchange] && b.Key != r.key:
			case b.ToExchange:
				todo = append(todo, to)
			default:
				topics[to.Topic()] = true
			}
		}
	}
	return topics
}
