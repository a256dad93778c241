package mqmodule

import "github.com/flotilla-log/flotilla/broker/internal/mq"

// deadLetterRoute is an exchange that gets dead letters. Unless keyed is set, they keep their own routing keys.
type deadLetterRoute struct {
	exchange mq.Name
	key      string
	keyed    bool
}

// deadLetterTopics returns the topics of the queues that dead-letter exchanges lead to, and whether dead letters end
// there. It leaves out a queue whose message TTL sends them back, because they only wait there for their next attempt.
func deadLetterTopics(d *mq.Definitions) map[string]bool {
	routes, exchanges := deadLetterRoutes(d.Queues), exchangesOf(d)
	targets := map[deadLetterRoute]map[string]bool{}
	for _, r := range routes {
		if targets[r] == nil {
			targets[r] = exchanges.topicsBehind(r)
		}
	}
	topics := map[string]bool{}
	follows := map[[2]deadLetterRoute][]string{} // the queues behind the first route that have the second
	for r, reached := range targets {
		for topic := range reached {
			next, passesOn := routes[topic]
			topics[topic] = !passesOn || targets[next][topic] // a policy for all queues leads the last one to itself
			if passesOn && next != r {
				follows[[2]deadLetterRoute{r, next}] = append(follows[[2]deadLetterRoute{r, next}], topic)
			}
		}
	}
	hasTTL := map[string]bool{}
	for i := range d.Queues {
		hasTTL[d.Queues[i].Name.Topic()] = d.Queues[i].Settings.MessageTTL != mq.Unlimited
	}
	for pair, queues := range follows {
		for _, topic := range queues {
			if hasTTL[topic] && follows[[2]deadLetterRoute{pair[1], pair[0]}] != nil {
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
