package pulsar

import (
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// topicsScenario has several topics, which consumers and watchers select by lists and patterns.
func (g *generator) topicsScenario(length int) harness.Scenario {
	var names, paths []string
	for i := range 3 {
		names = append(names, g.topicName(fmt.Sprint("t", i)))
	}
	for i, name := range names {
		if i < 2 {
			watcher := g.label("w")
			g.step("write", watcher, "connect", g.broker())
			g.step("write", watcher, "watch", "pattern="+g.pattern(names))
		}
		g.topic, g.producers = name, nil
		g.createTopic()
		paths = append(paths, name+when(g.partitions > 0, "/partitions"))
		g.openProducer()
		g.send()
	}
	g.step("get", "topic", ".", g.broker())
	g.selectTopics(names)
	for len(g.steps) < length {
		harness.Pick(g.random, func() { g.selectTopics(names) }, g.send, g.ack, g.reopen)()
	}
	g.closeAll()
	g.step("topic", "DELETE", paths[2], g.broker())
	return harness.Scenario{Steps: g.steps}
}

func (g *generator) selectTopics(names []string) {
	label, topics, byPattern := g.label("c"), strings.Join(names[g.random.IntN(2):], ","), !g.oneIn(3)
	if byPattern {
		topics = g.pattern(names)
	}
	c := plannedConsumer{label: label, subscription: g.subscriptionName(label)}
	g.consumers = append(g.consumers, c)
	g.step("consumer", label, topics, c.subscription, when(byPattern, "pattern=true"), "from=earliest",
		"type="+g.pick("exclusive", "shared", "failover", "key"), g.encryption, g.schema, g.broker())
}

// nonPersistentScenario gives each consumer a subscription of its own.
func (g *generator) nonPersistentScenario(length int) harness.Scenario {
	g.domain = "persistent=false"
	subscribe := func() {
		label := g.label("c")
		c := plannedConsumer{label: label, subscription: g.subscriptionName(label)}
		g.consumers = append(g.consumers, c)
		g.step("consumer", label, g.topic, c.subscription, g.domain, g.sometimes(2, "from=earliest"),
			"type="+g.pick("exclusive", "shared", "failover", "key"), g.encryption, g.schema, g.broker())
	}
	g.openProducer()
	subscribe()
	for len(g.steps) < length {
		harness.Pick(g.random, subscribe, g.openProducer, g.send, g.send, g.send, g.ack, g.reopen, g.close)()
	}
	return harness.Scenario{Steps: g.steps}
}
