package mqmodule

import "github.com/flotilla-log/flotilla/broker/internal/mq"

// deadLetterRoute is an exchange that gets dead letters. Unless keyed is set, they keep their own routing keys.
type deadLetterRoute struct {
	exchange mq.Name
	key      string
	keyed    bool
}

// deadLetterTopics returns the topics of the queues that dead-letter exchanges lead to. It leaves out retry loops, in
// which two queues pass their dead letters to each other, and the message TTL of one starts the next attempt. Without a
// TTL, the dead letters stay until somebody rejects them.
func deadLetterTopics(d *mq.Definitions) map[string]bool {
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
	follows := map[[2]deadLetterRoute]bool{} // the first route leads to a queue that has the second
	expires := map[[2]deadLetterRoute]bool{} // such a queue has a TTL
	for r, reached := range targets {
		for topic := range reached {
			topics[topic] = true
			if next, ok := routes[topic]; ok && next != r {
				pair := [2]deadLetterRoute{r, next}
				follows[pair] = true
				expires[pair] = expires[pair] || hasTTL[topic]
			}
		}
	}
	for r, reached := range targets {
		for topic := range reached {
			next, ok := routes[topic]
			back := [2]deadLetterRoute{next, r}
			if ok && follows[back] && (hasTTL[topic] || expires[back]) {
				delete(topics, topic)
			}
		}
	}
	return topics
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
