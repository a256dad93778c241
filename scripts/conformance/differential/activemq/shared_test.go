package activemq

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// share adapts the options of a member of a shared subscription to a virtual topic. ActiveMQ Classic has no shared
// subscriptions, so Flotilla's are compared with what it offers in their place: a queue of the virtual topic.
func (s *session) share(o options) {
	o["pool"], o["brief"] = o["shared"], "true"
	if s.server.Real {
		o["to"] = strings.Replace(o["to"], "topic://", "queue://Consumer."+o["shared"]+".", 1)
		delete(o, "shared")
		return
	}
	o["shared"] += s.namespace
	s.created.shared[o["shared"]] = true
}

// sharing has members join and leave two shared subscriptions. Some never acknowledge, so that their messages go to
// later members. The first member of a non-durable subscription stays, because ActiveMQ's queue would outlast it.
func (g *generator) sharing() {
	volatile := g.sometimes(3, "volatile=true")
	clients := []string{"amqp", harness.Pick(g.Rand, "amqp", "qpid")}
	if volatile == "" {
		clients = append(clients, "stomp")
	}
	selector := g.sometimes(3, "selector=JMSType = 'a'")
	if selector != "" {
		clients = clients[:2] // STOMP's selectors convert strings, and so differ from those of the other members
	}
	var members []string
	join := func(subscription, mode string) {
		name := g.next("c")
		members = append(members, name)
		g.add("connect", name, harness.Pick(g.Rand, clients...), fmt.Sprint("broker=", g.IntN(3)), "mode="+mode)
		g.add("consume", name, g.next("k"), virtualTopic, "shared="+subscription, volatile, selector)
	}
	send := func() {
		for range 1 + g.IntN(4) {
			g.add("send", "a", virtualTopic, g.next("m"), "type="+harness.Pick(g.Rand, "a", "a", "b"))
		}
	}
	g.add("connect", "a", "stomp")
	if volatile == "" && g.IntN(2) == 0 {
		join("s1", "individual")
		send()
		g.add("receive")
		g.add("close", members[0])
		members = nil
	}
	join("s1", "auto")
	join("s2", "auto")
	if volatile != "" {
		members = nil
	}
	for range 5 {
		send()
		g.add("receive")
		if i := g.IntN(3); i < len(members) {
			g.add("close", members[i])
			members = slices.Delete(members, i, i+1)
		} else {
			join(harness.Pick(g.Rand, "s1", "s2"), "auto")
		}
	}
	join("s1", "auto")
	g.add("receive")
}
