package mosquitto

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// identity is the same for all connections of a client.
type identity struct {
	name, id, willTopic string
	window              int // the Receive Maximum, or 0
}

// client is what the generator knows about a client ID. It needs that to avoid the kept differences.
type client struct {
	identity
	version               int
	connected, persistent bool
	bridge                bool
	manual, limited       bool // it withholds acknowledgements; it has a Maximum Packet Size
	will, delayed         bool // the session has a will; that will has a delay
	aliases               map[int]bool
	subscriptions         map[string][]string // the options No Local and Retain As Published, by filter
}

// generator makes one scenario. It has three clients, the members of a shared subscription, and a watcher. The watcher
// subscribes to everything, which avoids no-matching-subscribers and shows each will when it is published.
type generator struct {
	grammar
	topics       []string // those that clients publish to
	allTopics    []string // with those of the wills
	workerFilter string
	steps        []harness.Step
	clients      []*client
	members      map[string]bool
	shared       []string        // the words of the members' SUBSCRIBE
	retained     map[string]bool // the topics that may have a retained message
	leastQoS     int
	worker       client // the only member of a second shared subscription
	withheld     bool   // some client has withheld acknowledgements
	mayWait      bool
}

func generate(random *rand.Rand) harness.Scenario {
	g := &generator{grammar: grammar{random}, members: map[string]bool{}, retained: map[string]bool{},
		mayWait: random.IntN(6) == 0}
	if g.IntN(7) == 0 {
		g.guarded()
		return harness.Scenario{Steps: g.steps}
	}
	g.allTopics = g.family(8)
	g.topics = g.allTopics[:5]
	for i, name := range []string{"a", "b", "c"} {
		who := identity{name: name, id: g.text() + name, willTopic: g.allTopics[len(g.topics)+i]}
		g.clients = append(g.clients, &client{identity: who, subscriptions: map[string][]string{}})
	}
	g.workerFilter = "$share/h" + g.level() + "/" + g.sharedFilter()
	g.leastQoS = g.IntN(6) / 5
	if g.IntN(4) == 0 {
		g.clients[0].window = 1 + g.IntN(3)
		g.leastQoS = 1 // avoids qos-0-behind-the-window
	}
	g.shared = []string{"$share/" + g.shareName() + "/" + g.sharedFilter(), g.qos("qos"), g.maybe(2, "sub-id=9"),
		g.maybe(2, "as-published=true")}
	g.add("connect", "watcher", g.broker(), g.maybe(3, "id="), g.transport())
	g.add("subscribe", "watcher", "#", "^/%n/#", "$x/%n/#", g.qos("qos"), g.maybe(2, "as-published=true"))
	for length := 20 + g.IntN(21); len(g.steps) < length; {
		g.step(harness.Pick(random, g.clients...))
	}
	return harness.Scenario{Steps: g.steps}
}

func (g *generator) add(verb string, words ...string) {
	g.steps = append(g.steps, harness.NewStep(verb, words...))
}

func (g *generator) pick(words ...string) string     { return harness.Pick(g.Rand, words...) }
func (g *generator) maybe(n int, word string) string { return harness.Sometimes(g.Rand, n, word) }
func (g *generator) broker() string                  { return fmt.Sprint("broker=", g.IntN(3)) }
func (g *generator) transport() string               { return g.maybe(6, "websocket=true") }
func (g *generator) filter() string {
	return g.filterNear(g.pick(g.pick(g.topics...), g.pick(g.allTopics...)))
}

func (g *generator) payload() string { return fmt.Sprint("m", len(g.steps), g.maybe(6, "\x00\xff")) }

// sharedFilter never begins with a dollar sign, which avoids shared-dollar-topics.
func (g *generator) sharedFilter() string { return strings.Replace(g.filter(), "$x/", "^+/", 1) }

func (g *generator) qos(name string) string {
	return fmt.Sprint(name, "=", g.leastQoS+g.IntN(3-g.leastQoS))
}

func (g *generator) step(c *client) {
	switch n := g.IntN(100); {
	case !c.connected && n < 50, c.connected && n < 8:
		g.connect(c)
	case !c.connected:
		g.add("publish", "watcher", g.pick(g.topics...), g.payload(), g.qos("qos"))
	case n < 32 || len(c.subscriptions) == 0 && n < 60:
		g.subscribe(c)
	case n < 44 && c.persistent:
		g.interrupt(c)
	case n < 66:
		g.publish(c)
	case n < 70:
		g.unsubscribe(c)
	case n < 80:
		g.end(c)
	case n < 83:
		g.changeMember()
	case n < 86:
		g.changeWorker()
	case n < 90 && g.mayWait:
		g.letTimePass(c)
	case c.manual:
		// A refusal is left to clients without a window, which avoids window-after-a-skipped-message.
		g.add("ack", c.name, g.maybe(2, "count=1"), g.maybe(5, "skip=1"), flagged(c.window == 0, g.maybe(6, "reason=0x80")))
	}
}

// interrupt resumes a session that has a backlog and, if the client withholds its answers, unfinished deliveries.
func (g *generator) interrupt(c *client) {
	publish := func() {
		words := []string{"watcher", g.topicFor(c), g.payload(), g.qos("qos")}
		g.add("publish", append(words, g.properties(&client{version: 5}, "")...)...)
	}
	publish()
	g.end(c)
	publish()
	g.connect(c)
}

// topicFor prefers a topic to which a client subscribes.
func (g *generator) topicFor(c *client) string {
	for _, i := range g.Perm(len(g.topics)) {
		for filter := range c.subscriptions {
			if matches(filter, g.topics[i]) {
				return g.topics[i]
			}
		}
	}
	return g.pick(g.topics...)
}

func (g *generator) connect(c *client) {
	// A clean start would end a will's delay (will-at-the-end-of-a-session). Resuming a connected session would publish a
	// will without a delay (will-at-a-takeover).
	clean := g.IntN(4) == 0 && !c.delayed || c.will && !c.delayed && c.persistent
	words := []string{c.name, g.broker(), flagged(!clean, "clean=false"), "id=" + c.id, g.transport(),
		g.maybe(4, "keep-alive=3600")}
	if g.IntN(6) == 0 {
		words = append(words, "username="+g.text(), g.maybe(2, "password="+g.payload()))
	}
	if c.connected && !c.delayed {
		words = append(words, g.pick("", "", "after=drop", "after=disconnect"))
	}
	if clean || !c.persistent {
		clear(c.subscriptions)
	}
	*c = client{identity: c.identity, subscriptions: c.subscriptions, connected: true, aliases: map[int]bool{},
		version: harness.Pick(g.Rand, 3, 4, 4, 5, 5, 5, 5), persistent: !clean, manual: g.IntN(2) == 0}
	if c.window > 0 { // the window never shrinks, which avoids window-after-a-reconnect
		c.version = 5
		c.manual = g.IntN(4) > 0
		words = append(words, fmt.Sprint("receive-max=", c.window))
	}
	if c.version < 5 && g.IntN(5) == 0 {
		c.bridge = true
		words = append(words, fmt.Sprint("level=", 128+c.version))
	}
	g.withheld = g.withheld || c.manual
	words = append(words, flagged(c.version < 5, fmt.Sprint("version=", c.version)), flagged(c.manual, "ack=manual"))
	if c.version == 5 {
		c.persistent = g.IntN(4) > 0
		c.limited = !c.persistent && c.window == 0 && g.IntN(2) == 0 // avoids window-after-a-skipped-message
		words = append(words, flagged(c.persistent, g.pick("session-expiry=3600", "session-expiry=4294967295")),
			flagged(c.limited, "packet-max=280"), g.maybe(8, "problems=0"), g.maybe(8, "response-info=1"),
			g.maybe(8, "user=k:v"), g.maybe(4, "alias-max=2"))
	}
	if c.name != "b" && g.IntN(2) == 0 { // without a will, one client can subscribe to anything
		words = append(words, g.will(c)...)
	}
	g.add("connect", words...)
}

func (g *generator) will(c *client) []string {
	c.will = true
	c.delayed = c.version == 5 && c.persistent && g.IntN(3) == 0
	retain := g.IntN(3) == 0
	if retain {
		g.retained[c.willTopic] = true
	}
	return append(g.properties(c, "will-"), "will="+c.willTopic, "will-payload="+g.payload(), g.qos("will-qos"),
		flagged(retain, "will-retain=true"), flagged(c.delayed, "will-delay=3600"))
}

// properties never has the payload format 0, which avoids explicit-payload-format.
func (g *generator) properties(c *client, prefix string) (words []string) {
	for _, property := range []string{"format=1", g.pick("expiry=5000", "expiry=0"), "type=" + g.text(),
		"response=" + g.relative(g.pick(g.topics...)), "correlation=\x00\xff", "user=k:1",
		g.pick("user=k:2", "user=mqtt-qos:0", "user=:", "user="+g.text()+":"+g.text())} {
		words = append(words, flagged(c.version == 5, g.maybe(4, prefix+property)))
	}
	return words
}

func (g *generator) end(c *client) {
	switch n := g.IntN(10); {
	case n < 4:
		g.add("drop", c.name)
	case n == 4:
		g.add(g.pick("publish", "subscribe", "unsubscribe"), c.name, g.invalidNear(g.pick(g.topics...)), "qos=1")
	case n == 5 && c.version == 5:
		g.add("disconnect", c.name, "reason=4")
	case n == 6 && c.version == 5:
		g.add("disconnect", c.name, "session-expiry=0")
		c.persistent, c.delayed = false, false
	default:
		g.add("disconnect", c.name, flagged(c.version == 5, g.maybe(2, g.pick("reason=0x80", "reason=0x98"))))
		c.delayed = false
	}
	c.connected, c.will = false, c.delayed
}

func (g *generator) overlap(a, b string) bool {
	return slices.ContainsFunc(g.allTopics, func(topic string) bool { return matches(a, topic) && matches(b, topic) })
}

func (g *generator) subscribe(c *client) {
	filter := g.filter()
	if g.IntN(4) == 0 {
		filter = g.knownFilter(c)
	}
	options, existed := c.subscriptions[filter]
	if !existed && c.version == 5 { // the options never change, which avoids replaced-options
		options = []string{g.maybe(4, "no-local=true"), g.maybe(3, "as-published=true")}
	}
	var implied []string // the options of a client before version 5
	if c.bridge {
		implied = []string{"no-local=true", "as-published=true"}
	}
	if !existed && c.version < 5 {
		options = implied
	}
	for other := range c.subscriptions {
		if other != filter && g.overlap(other, filter) { // avoids overlapping-subscriptions
			return
		}
	}
	switch {
	case matches(filter, c.willTopic) && c.name != "b": // avoids own-will
	case existed && c.window > 0: // avoids options-of-a-backlog
	case c.version < 5 && (strings.Join(options, "") != strings.Join(implied, "") || g.retainedDiffer(c, filter)):
	case c.version < 5:
		c.subscriptions[filter] = options
		g.add("subscribe", c.name, filter, g.maybe(4, "$y/%n/#"), g.qos("qos"))
	default:
		handling := g.pick("", "", "handling=1", "handling=2")
		if g.retainedDiffer(c, filter) {
			handling = "handling=2"
		}
		c.subscriptions[filter] = options
		g.add("subscribe", append([]string{c.name, filter, g.qos("qos"), handling,
			g.maybe(3, fmt.Sprint("sub-id=", len(g.steps)))}, options...)...)
	}
}

// knownFilter mostly returns the filter of one of the client's subscriptions.
func (g *generator) knownFilter(c *client) string {
	return g.pick(append(slices.Sorted(maps.Keys(c.subscriptions)), g.filter())...)
}

// retainedDiffer reports whether a subscription's retained messages could show order-of-retained-messages or
// unsent-retained-messages.
func (g *generator) retainedDiffer(c *client, filter string) bool {
	count := 0
	for topic := range g.retained {
		if matches(filter, topic) {
			count++
		}
	}
	return count > 1 || count > 0 && c.window > 0
}

func (g *generator) unsubscribe(c *client) {
	if c.window > 0 { // avoids options-of-a-backlog
		return
	}
	filter := g.knownFilter(c)
	delete(c.subscriptions, filter)
	g.add("unsubscribe", c.name, filter, g.maybe(4, "unknown"))
}

// publish always releases a message with QoS 2, which avoids delivery-before-the-release.
func (g *generator) publish(c *client) {
	topic, payload := g.topicFor(harness.Pick(g.Rand, g.clients...)), g.payload()
	words := append(g.properties(c, ""), g.qos("qos"), g.maybe(8, "size=300"), g.maybe(8, "count=3"),
		flagged(c.version == 5, g.maybe(10, "sub-id=77")))
	alias := 1 + g.IntN(2)
	switch n := g.IntN(12); {
	case n < 3:
		g.retained[topic] = true
		words = append(words, "retain=true", flagged(c.version == 5, g.maybe(3, "alias=3")))
	case n == 3:
		delete(g.retained, topic)
		g.steps = append(g.steps, harness.Step{Verb: "publish",
			Words: []string{c.name, topic, "", g.qos("qos"), "retain=true"}})
		return
	case n == 4:
		topic = g.pick("$SYS/%n", "$share/g/t", "$CONTROL/%n")
		if c.version == 5 { // avoids control-topics
			topic = strings.Replace(topic, "$CONTROL", "$SYS", 1)
		}
	case n < 7 && c.aliases[alias]:
		step := harness.NewStep("publish", append([]string{payload, fmt.Sprint("alias=", alias)}, words...)...)
		step.Words = append([]string{c.name, ""}, step.Words...)
		g.steps = append(g.steps, step)
		return
	case n < 7 && c.version == 5:
		c.aliases[alias] = true
		words = append(words, fmt.Sprint("alias=", alias))
	}
	g.add("publish", append([]string{c.name, topic, payload}, words...)...)
}

// changeMember adds or removes a member of the shared subscription. Members have clean sessions and acknowledge at
// once, which avoids offline-members and unacknowledged-shared-message.
func (g *generator) changeMember() {
	name := g.pick("first", "second")
	if g.members[name] {
		g.add("unsubscribe", name, g.shared[0])
		g.add(g.pick("drop", "disconnect"), name)
	} else {
		g.add("connect", name, "pool=members", g.broker(), g.transport())
		g.add("subscribe", append([]string{name}, g.shared...)...)
	}
	g.members[name] = !g.members[name]
}

// changeWorker connects or disconnects the worker, whose session is persistent. It is offline only in scenarios
// without QoS 0, which avoids offline-members.
func (g *generator) changeWorker() {
	w := &g.worker
	if w.connected && g.leastQoS > 0 {
		g.add(g.pick("drop", "disconnect"), "worker")
		w.connected = false
		return
	}
	g.add("connect", "worker", "clean=false", g.broker(), g.pick("version=4", "session-expiry=3600"))
	if !w.persistent || g.IntN(3) == 0 {
		g.add("subscribe", "worker", g.workerFilter, g.qos("qos"))
	}
	w.connected, w.persistent = true, true
}

// letTimePass lets a message or a session expire.
func (g *generator) letTimePass(c *client) {
	switch {
	case c.version < 5:
		return
	case !g.withheld: // avoids expiry-in-flight
		topic := g.pick(g.topics...)
		g.retained[topic] = true
		g.add("publish", c.name, topic, g.payload(), g.qos("qos"), "expiry=3", "retain=true")
		g.add("wait", "4s")
	case c.persistent:
		g.add("disconnect", c.name, "session-expiry=1")
		g.add("wait", "3s")
		*c = client{identity: c.identity, subscriptions: c.subscriptions}
	default:
		return
	}
	g.mayWait = false
}
