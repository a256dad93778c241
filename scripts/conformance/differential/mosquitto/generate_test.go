package mosquitto

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

var (
	topics  = []string{"t", "t/a", "t/b", "t/a/c", "t/", "$x/%n/d"}
	filters = []string{"t", "t/a", "t/b", "t/#", "t/+", "t/a/#", "+/+/c", "+", "$x/%n/#", "gone/a", "gone/b", "gone/c"}
)

// client is what the generator knows about a client ID. It needs that to avoid the kept differences.
type client struct {
	name                  string
	version               int
	connected, persistent bool
	bridge                bool
	manual, limited       bool // it withholds acknowledgements; it has a Maximum Packet Size
	will, delayed         bool // the session has a will; that will has a delay
	window                int  // the Receive Maximum of all its connections, or 0
	aliases               map[int]bool
	subscriptions         map[string][]string // the options No Local and Retain As Published, by filter
}

// generator makes one scenario. It has three clients, the members of a shared subscription, and a watcher. The watcher
// subscribes to everything, which avoids no-matching-subscribers and shows each will when it is published.
type generator struct {
	*rand.Rand
	steps    []harness.Step
	clients  []*client
	members  map[string]bool
	shared   []string          // the words of the members' SUBSCRIBE
	retained map[string]string // the publisher of each topic that may have a retained message
	leastQoS int
	worker   client // the only member of a second shared subscription
	withheld bool   // some client has withheld acknowledgements
	mayWait  bool
}

func generate(random *rand.Rand) harness.Scenario {
	g := &generator{Rand: random, members: map[string]bool{}, retained: map[string]string{}, mayWait: random.IntN(6) == 0}
	for _, name := range []string{"a", "b", "c"} {
		g.clients = append(g.clients, &client{name: name, subscriptions: map[string][]string{}})
	}
	g.leastQoS = g.IntN(6) / 5
	if g.IntN(4) == 0 {
		g.clients[0].window = 1 + g.IntN(3)
		g.leastQoS = 1 // avoids qos-0-behind-the-window
	}
	g.shared = []string{"$share/g/" + g.pick("t/#", "t/+", "t/a"), g.qos("qos"), g.maybe(2, "sub-id=9"),
		g.maybe(2, "as-published=true")}
	g.add("connect", "watcher", g.broker())
	g.add("subscribe", "watcher", "#", "$x/%n/#", g.qos("qos"), g.maybe(2, "as-published=true"))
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
func (g *generator) payload() string                 { return fmt.Sprint("m", len(g.steps)) }

func (g *generator) qos(name string) string {
	return fmt.Sprint(name, "=", g.leastQoS+g.IntN(3-g.leastQoS))
}

func (g *generator) step(c *client) {
	switch n := g.IntN(100); {
	case !c.connected && n < 50, c.connected && n < 8:
		g.connect(c)
	case !c.connected:
		g.add("publish", "watcher", g.pick(topics...), g.payload(), g.qos("qos"))
	case n < 32 || len(c.subscriptions) == 0 && n < 60:
		g.subscribe(c)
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

func (g *generator) connect(c *client) {
	// A clean start would end a will's delay (will-at-the-end-of-a-session). Resuming a connected session would publish a
	// will without a delay (will-at-a-takeover).
	clean := g.IntN(4) == 0 && !c.delayed || c.will && !c.delayed && c.persistent
	words := []string{c.name, g.broker(), flagged(!clean, "clean=false"), g.maybe(8, "username=u")}
	if c.connected && !c.delayed {
		words = append(words, g.pick("", "", "after=drop", "after=disconnect"))
	}
	if clean || !c.persistent {
		clear(c.subscriptions)
	}
	*c = client{name: c.name, window: c.window, subscriptions: c.subscriptions, connected: true, aliases: map[int]bool{},
		version: harness.Pick(g.Rand, 3, 4, 4, 5, 5, 5, 5), persistent: !clean, manual: g.IntN(3) == 0}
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
			flagged(c.limited, "packet-max=200"), g.maybe(8, "problems=0"), g.maybe(8, "response-info=1"),
			g.maybe(8, "user=k:v"))
	}
	if g.IntN(3) == 0 {
		words = append(words, g.will(c)...)
	}
	g.add("connect", words...)
}

func (g *generator) will(c *client) []string {
	c.will = true
	c.delayed = c.version == 5 && c.persistent && g.IntN(3) == 0
	retain := g.IntN(3) == 0
	if retain {
		g.retained["gone/"+c.name] = c.name
	}
	return append(g.properties(c, "will-"), "will=gone/"+c.name, "will-payload="+g.payload(), g.qos("will-qos"),
		flagged(retain, "will-retain=true"), flagged(c.delayed, "will-delay=3600"))
}

// properties never has the payload format 0, which avoids explicit-payload-format.
func (g *generator) properties(c *client, prefix string) (words []string) {
	for _, property := range []string{"format=1", g.pick("expiry=5000", "expiry=0"), "type=text", "response=reply",
		"correlation=\x00\xff", "user=k:1", g.pick("user=k:2", "user=mqtt-qos:0", "user=:")} {
		words = append(words, flagged(c.version == 5, g.maybe(6, prefix+property)))
	}
	return words
}

func (g *generator) end(c *client) {
	switch n := g.IntN(10); {
	case n < 4:
		g.add("drop", c.name)
	case n == 4:
		g.add(g.pick("publish", "subscribe"), c.name, "t/#/invalid", "qos=1")
	case n == 5 && c.version == 5:
		g.add("disconnect", c.name, "reason=4")
	case n == 6 && c.version == 5:
		g.add("disconnect", c.name, "session-expiry=0")
		c.persistent, c.delayed = false, false
	default:
		g.add("disconnect", c.name)
		c.delayed = false
	}
	c.connected, c.will = false, c.delayed
}

func matches(filter, topic string) bool {
	if topic[0] == '$' && filter[0] != '$' {
		return false
	}
	levels := strings.Split(topic, "/")
	wanted := strings.Split(filter, "/")
	for i, want := range wanted {
		if want == "#" {
			return true
		}
		if i == len(levels) || want != "+" && want != levels[i] {
			return false
		}
	}
	return len(levels) == len(wanted)
}

func overlap(a, b string) bool {
	return slices.ContainsFunc(topics, func(topic string) bool { return matches(a, topic) && matches(b, topic) })
}

func (g *generator) subscribe(c *client) {
	filter := g.pick(filters...)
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
		if other != filter && overlap(other, filter) { // avoids overlapping-subscriptions
			return
		}
	}
	switch {
	case filter == "gone/"+c.name: // avoids own-will
	case existed && c.window > 0: // avoids options-of-a-backlog
	case c.version < 5 && (strings.Join(options, "") != strings.Join(implied, "") || g.retainedDiffer(c, filter, options)):
	case c.version < 5:
		c.subscriptions[filter] = options
		g.add("subscribe", c.name, filter, g.maybe(4, "unused/#"), g.qos("qos"))
	default:
		handling := g.pick("", "", "handling=1", "handling=2")
		if g.retainedDiffer(c, filter, options) {
			handling = "handling=2"
		}
		c.subscriptions[filter] = options
		g.add("subscribe", append([]string{c.name, filter, g.qos("qos"), handling,
			g.maybe(3, fmt.Sprint("sub-id=", len(g.steps)))}, options...)...)
	}
}

// retainedDiffer reports whether a subscription's retained messages could show order-of-retained-messages,
// own-retained-message or unsent-retained-messages.
func (g *generator) retainedDiffer(c *client, filter string, options []string) bool {
	count, own := 0, false
	for topic, publisher := range g.retained {
		if matches(filter, topic) {
			count++
			own = own || publisher == c.name
		}
	}
	return count > 1 || count > 0 && c.window > 0 || own && slices.Contains(options, "no-local=true")
}

func (g *generator) unsubscribe(c *client) {
	if c.window > 0 { // avoids options-of-a-backlog
		return
	}
	filter := g.pick(append(slices.Sorted(maps.Keys(c.subscriptions)), g.pick(filters...))...)
	delete(c.subscriptions, filter)
	g.add("unsubscribe", c.name, filter, g.maybe(4, "unknown"))
}

// publish always releases a message with QoS 2, which avoids delivery-before-the-release.
func (g *generator) publish(c *client) {
	topic, payload := g.pick(topics...), g.payload()
	words := append(g.properties(c, ""), g.qos("qos"), g.maybe(8, "size=300"), g.maybe(8, "count=3"))
	alias := 1 + g.IntN(2)
	switch n := g.IntN(12); {
	case n < 3:
		g.retained[topic] = c.name
		words = append(words, "retain=true")
	case n == 3:
		delete(g.retained, topic)
		g.steps = append(g.steps, harness.Step{Verb: "publish",
			Words: []string{c.name, topic, "", g.qos("qos"), "retain=true"}})
		return
	case n == 4:
		topic = g.pick("$SYS/%n", "$share/g/t")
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
		g.add("connect", name, "pool=members", g.broker())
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
		g.add("subscribe", "worker", "$share/h/t/#", g.qos("qos"))
	}
	w.connected, w.persistent = true, true
}

// letTimePass lets a message or a session expire.
func (g *generator) letTimePass(c *client) {
	switch {
	case c.version < 5:
		return
	case !g.withheld: // avoids expiry-in-flight
		topic := g.pick(topics...)
		g.retained[topic] = c.name
		g.add("publish", c.name, topic, g.payload(), g.qos("qos"), "expiry=3", "retain=true")
		g.add("wait", "4s")
	case c.persistent:
		g.add("disconnect", c.name, "session-expiry=1")
		g.add("wait", "3s")
		*c = client{name: c.name, window: c.window, subscriptions: c.subscriptions}
	default:
		return
	}
	g.mayWait = false
}
