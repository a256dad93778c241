package activemq

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// The destinations of generated scenarios.
const (
	queue1, queue2, bothQueues = "queue://$.q.1", "queue://$.q.2", "queue://$.q.*"
	topic1, topic2             = "topic://$.t.1", "topic://$.t.2"
	virtualTopic               = "topic://VirtualTopic.$.v"
	virtualQueue               = "queue://Consumer.A.VirtualTopic.$.v"
	forwardQueue               = "queue://$.f"
)

// generator keeps enough state to make most steps valid, and to avoid races and kept differences.
type generator struct {
	*rand.Rand
	steps []harness.Step
	// pending says that deliveries may be under way. A receive then precedes any step whose effect depends on them.
	pending bool

	// ActiveMQ passes AMQP messages on unchanged, or converts them, so a scenario uses AMQP 1.0 in one of three ways.
	amqpSends, amqpReceives bool
	stompSends              bool
	// A scenario has priorities, or else browsers and groups (browser-order, group-priority). All of its messages have
	// one delivery mode (mixed-delivery-modes).
	priorities, transient bool
	// uncounted hides redelivery flags, once a consumer has existed for which they differ (redelivery-count).
	uncounted bool

	peers     []*peer
	receivers []*receiver
	serial    int
	rejected  []string // bodies (dead-letter-audit)
}

type peer struct {
	name, client, mode string
	sent               bool // in its open transaction
}

func (p *peer) amqp() bool { return p.client == "amqp" || p.client == "qpid" }
func (p *peer) java() bool { return p.client == "openwire" || p.client == "qpid" }

type receiver struct {
	*peer
	name, from, durable  string
	exclusive, selective bool
	unsettled            []string // bodies that it may have got
}

func generate(random *rand.Rand) harness.Scenario {
	g := &generator{Rand: random, priorities: random.IntN(3) == 0, transient: random.IntN(6) == 0}
	harness.Pick(random, g.mixed, g.mixed, g.mixed, g.mixed, g.mixed, g.filtering, g.addressing, g.pipelining,
		g.sharing)()
	g.rename()
	return harness.Scenario{Steps: g.steps}
}

// connectPair connects a sender and a subscriber.
func (g *generator) connectPair() (sender, subscriber *peer) {
	client := func() string { return harness.Pick(g.Rand, "stomp", "stomp", "amqp", "amqp", "openwire", "qpid") }
	sender, subscriber = &peer{name: "a", client: client()}, &peer{name: "b", client: client()}
	g.stompSends = sender.client == "stomp"
	g.add("connect", sender.name, sender.client, when(sender.amqp() && !subscriber.amqp(), "convert=true"))
	g.add("connect", subscriber.name, subscriber.client, "broker=1")
	return sender, subscriber
}

// has reports whether a connection of the scenario uses one of the clients.
func (g *generator) has(clients ...string) bool {
	return slices.ContainsFunc(g.peers, func(p *peer) bool { return slices.Contains(clients, p.client) })
}

// mixed combines all features on three connections.
func (g *generator) mixed() {
	random := g.Rand
	clients := harness.Pick(random, []string{"stomp", "amqp"}, []string{"stomp", "amqp"}, []string{"openwire"},
		[]string{"openwire", "openwire", "stomp", "qpid", "amqp"})
	switch random.IntN(5) {
	case 0:
		g.amqpSends, g.amqpReceives = true, true
		clients = harness.Pick(random, []string{"amqp"}, []string{"amqp", "qpid"}, []string{"qpid"})
	case 1, 2:
		g.amqpSends = true
	default:
		g.amqpReceives = true
	}
	for i, name := range []string{"a", "b", "c"} {
		p := &peer{name: name, client: harness.Pick(random, clients...)}
		if i == 0 {
			p.client = clients[0] // it can send and receive
		}
		g.peers = append(g.peers, p)
		g.connect(p)
	}
	g.stompSends = g.has("stomp")
	actions := []func(){
		g.send, g.send, g.send, g.send, g.send, g.consume, g.consume, g.consume, g.settle, g.settle, g.cancel,
		g.reconnect, g.endTransaction, g.browse, g.timed, g.request, g.remove, g.forward,
	}
	for length := 15 + random.IntN(15); len(g.steps) < length; {
		harness.Pick(random, actions...)()
	}
	g.collect()
}

func (g *generator) add(verb string, words ...string) {
	g.steps = append(g.steps, harness.NewStep(verb, words...))
}

func (g *generator) sometimes(n int, words ...string) string {
	return harness.Sometimes(g.Rand, n, harness.Pick(g.Rand, words...))
}

func when(condition bool, word string) string {
	if condition {
		return word
	}
	return ""
}

func (g *generator) next(prefix string) string {
	g.serial++
	return fmt.Sprint(prefix, g.serial)
}

func (g *generator) receive() {
	if g.pending && len(g.receivers) > 0 {
		g.add("receive")
	}
	g.pending = false
}

func (g *generator) native() bool { return g.amqpSends && g.amqpReceives }

func (g *generator) pickPeer(amqpAllowed bool) *peer {
	for {
		if p := harness.Pick(g.Rand, g.peers...); amqpAllowed || !p.amqp() {
			return p
		}
	}
}

func (g *generator) connect(p *peer) {
	p.mode, p.sent = harness.Pick(g.Rand, "auto", "auto", "client", "individual", "transacted"), false
	if p.client == "amqp" {
		p.mode = harness.Pick(g.Rand, "auto", "individual")
	}
	if p.java() && g.IntN(8) == 0 {
		p.mode = "dups"
	}
	words := []string{p.name, p.client, fmt.Sprint("broker=", g.IntN(3)), "id=$" + p.name, "mode=" + p.mode,
		when(p.amqp() && !g.amqpReceives, "convert=true"), when(p.client == "qpid", "url.jms.forceSyncSend=true"),
		when(p.client == "stomp", g.sometimes(4, "version=1.1"))}
	if p.client == "openwire" {
		words = append(words, "url.jms.alwaysSyncSend=true", "url.jms.sendAcksAsync=false",
			"url.jms.redeliveryPolicy.initialRedeliveryDelay=0", "url.jms.redeliveryPolicy.redeliveryDelay=0",
			"url.jms.redeliveryPolicy.maximumRedeliveries=-1", g.sometimes(4, "url.jms.useCompression=true"),
			g.sometimes(2, "failover=true", "failover=true", "url.wireFormat.version=9", "url.wireFormat.version=11"))
	}
	g.add("connect", words...)
}

func (g *generator) reconnect() {
	p := g.pickPeer(true)
	g.receive()
	g.add("close", p.name)
	g.receivers = slices.DeleteFunc(g.receivers, func(r *receiver) bool { return r.peer == p })
	if p.client == "amqp" { // go-amqp does not wait for the server to release its container ID
		g.add("wait", "50ms")
	}
	g.connect(p)
	g.pending = true
}

// remove deletes a queue or a durable subscription that has no consumer.
func (g *generator) remove() {
	g.endSends(nil)
	g.receive()
	p := g.pickPeer(true)
	active := slices.ContainsFunc(g.receivers, func(r *receiver) bool { return r.peer == p && r.durable != "" })
	subscribed := slices.ContainsFunc(g.steps, func(s harness.Step) bool {
		return s.Verb == "consume" && s.Arg(0) == p.name && s.Option("durable") != ""
	})
	removed := slices.ContainsFunc(g.steps, func(s harness.Step) bool { return s.Verb == "unsubscribe" })
	if subscribed && !active && !removed && p.client != "amqp" {
		g.add("unsubscribe", p.name, "d")
	} else if from := harness.Pick(g.Rand, queue1, queue2, virtualQueue); len(g.consumersOf(from)) == 0 {
		g.add("destroy", from)
	}
}

// collect ends a scenario with a look at all that is left.
func (g *generator) collect() {
	g.endSends(nil)
	g.receive()
	for _, p := range g.peers {
		g.add("close", p.name)
	}
	last := g.peers[0].client
	g.add("connect", "z", last, "broker=2")
	for _, from := range []string{queue1, queue2, virtualQueue, forwardQueue, "dlq"} {
		used := func(s harness.Step) bool { return strings.Contains(s.String(), from) }
		if from == "dlq" || slices.ContainsFunc(g.steps, used) {
			g.add("consume", "z", g.next("z"), from, when(g.uncounted, "uncounted=true"))
		}
	}
	g.add("receive")
}
