package mosquitto

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// forACL adapts a name to Mosquitto's file of ACLs, which trims spaces, and keeps it below the watcher's filter.
var forACL = strings.NewReplacer(" ", "_", "^/%n/", "x/", "$x/%n/", "y/", "^+/%n/", "+/").Replace

// guarded makes a scenario in which two users publish, subscribe and leave wills under generated ACLs.
//
// Each subscribes to the filter of one of its ACLs (filter-beyond-the-acls, overlapping-subscriptions). Version 4
// publishes only with QoS 0 (refused-message-before-5), and one topic is retained (order-of-retained-messages).
func (g *generator) guarded() {
	topics := []string{"own/ada/a", "own/bob"}
	for _, topic := range g.family(4) {
		topics = append(topics, forACL(topic))
	}
	near := func() string { return forACL(g.filterNear(g.pick(topics...))) }
	users, filters, versions := []string{"ada", "bob"}, map[string]string{}, map[string]string{}
	g.add("acl", "*", "readwrite", "own/%u/#")
	for _, name := range users {
		readable := g.pick("#", near(), near())
		filters[name] = g.pick(readable, readable, "own/"+name+"/#")
		g.add("acl", name, g.pick("read", "readwrite"), readable)
		g.add("acl", name, "write", near())
		if denied := g.pick(topics...); strings.ContainsAny(filters[name], "+#") {
			g.add("acl", name, "deny", denied)
		}
	}
	g.add("connect", "watcher", "login=watcher", g.broker())
	g.add("subscribe", "watcher", "#", "qos=2")
	retained := g.pick(topics...)
	connect := func(name string) {
		versions[name] = g.pick("version=4", "version=5", "version=5")
		g.add("connect", name, "login="+name, versions[name], g.broker(), g.maybe(2, "will="+g.pick(topics...)))
		g.add("subscribe", name, filters[name], g.qos("qos"))
	}
	connect("ada")
	connect("bob")
	for range 16 {
		name, topic := harness.Pick(g.Rand, "ada", "bob", "watcher"), g.pick(topics...)
		if slices.Contains(users, name) && g.IntN(5) == 0 {
			g.add("unsubscribe", name, filters[name]) // own-will
			g.add("drop", name)
			connect(name)
			continue
		}
		qos := g.qos("qos")
		if versions[name] == "version=4" {
			qos = "qos=0"
		}
		g.add("publish", name, topic, g.payload(), qos, flagged(topic == retained, "retain=true"))
	}
}
