package activemq

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

func (g *generator) send() {
	p := g.pickPeer(g.amqpSends)
	to := harness.Pick(g.Rand, queue1, queue1, queue1, queue2, topic1, topic1, topic2, virtualTopic, virtualQueue,
		queue1+","+queue2, queue2+","+topic1)
	if !g.priorities || p.mode == "transacted" || g.IntN(2) == 0 {
		g.sendTo(p, to, g.group()...)
		return
	}
	g.receive() // a message that is not delivered yet could be overtaken
	g.sendTo(p, to, harness.Pick(g.Rand, "priority=0", "priority=7", "priority=9"))
	g.receive()
}

// group returns the options that may put a message into a group. AMQP's sequence numbers cannot be negative.
func (g *generator) group() []string {
	if g.priorities || g.IntN(4) > 0 {
		return []string{""}
	}
	return []string{"group=g", g.sometimes(2, "seq=2", when(!g.has("amqp", "qpid"), "seq=-1"))}
}

// kind returns a type of body that all clients of the scenario can read (message-type-annotation, structured-bodies).
func (g *generator) kind() string {
	if g.has("stomp", "amqp") || g.has("openwire") && g.has("qpid") {
		return g.sometimes(4, "kind=bytes")
	}
	return g.sometimes(2, "kind=bytes", "kind=map", "kind=stream", "kind=object")
}

// forward has a consumer send a message that it has received. A STOMP client would add headers (stomp-group-headers).
func (g *generator) forward() {
	if len(g.receivers) == 0 || g.priorities || g.transient {
		return
	}
	r := harness.Pick(g.Rand, g.receivers...)
	if len(r.unsettled) == 0 || !r.java() || r.amqp() && !g.native() {
		return
	}
	g.endSends(r.peer)
	g.receive()
	g.add("forward", r.name, harness.Pick(g.Rand, r.unsettled...), forwardQueue)
	r.sent = r.mode == "transacted"
}

func (g *generator) sendTo(p *peer, to string, more ...string) (body string) {
	g.endSends(p)
	body = g.next("m")
	words := append([]string{
		p.name, to, body, when(g.transient, "persistent=false"), g.kind(), g.sometimes(6, "type=a"),
		g.sometimes(6, "correlation=c"),
	}, more...)
	words = append(words, g.grammar(p).properties(2)...)
	if len(more) == 1 && !strings.HasPrefix(more[0], "reply") { // not for timed messages and requests
		words = append(words, g.sometimes(6, "reply="+queue2, "reply="+topic2),
			when(!g.native(), g.sometimes(6, "ttl=600000")))
	}
	g.add("send", words...)
	g.pending, p.sent = true, p.mode == "transacted"
	for _, r := range g.receivers {
		if feeds(to, r.from) {
			r.unsettled = append(r.unsettled, body)
		}
	}
	return body
}

// hasSentTo reports whether the destination of an earlier send contains an address.
func (g *generator) hasSentTo(address string) bool {
	return slices.ContainsFunc(g.steps, func(s harness.Step) bool {
		return s.Verb == "send" && strings.Contains(s.Arg(1), address)
	})
}

// feeds reports whether a message to a destination may reach a consumer of another.
func feeds(to, from string) bool {
	prefix := strings.TrimRight(from, "*>")
	return strings.Contains(to, prefix) || strings.Contains(from, to) || to == virtualTopic && from == virtualQueue
}

// endSends ends the transactions in which other connections have sent.
func (g *generator) endSends(except *peer) {
	for _, p := range g.peers {
		if p.sent && p != except {
			g.end(p)
		}
	}
}

func (g *generator) endTransaction() {
	p := g.pickPeer(true)
	if p.mode == "transacted" {
		g.end(p)
	} else if p.java() && p.mode == "client" {
		g.receive()
		g.add("recover", p.name)
		g.pending = true
		g.receive()
	}
}

func (g *generator) end(p *peer) {
	g.receive()
	g.add(harness.Pick(g.Rand, "commit", "commit", "rollback"), p.name)
	g.pending, p.sent = true, false
	g.receive()
}

// timed sends a message that is scheduled or expires, and waits for that.
func (g *generator) timed() {
	p := g.pickPeer(g.amqpSends)
	if p.mode == "transacted" {
		return
	}
	g.endSends(nil)
	g.receive()
	to := harness.Pick(g.Rand, topic1, virtualTopic)
	if all := g.consumersOf(queue1); len(all) == 1 && !all[0].selective { // scheduled-position
		to = queue1
	}
	switch {
	case g.native():
		g.sendTo(p, to, "delivery-delay=100", "")
	case len(g.consumersOf(queue2)) == 0 && g.IntN(2) == 0 && !g.hasSentTo(queue2): // expiry-at-head
		g.sendTo(p, queue2, "ttl=200", "")
	case g.IntN(3) == 0:
		g.sendTo(p, to, "p.AMQ_SCHEDULED_PERIOD=long:100", "p.AMQ_SCHEDULED_REPEAT=int:1")
		g.add("wait", "500ms")
	default:
		g.sendTo(p, to, "p.AMQ_SCHEDULED_DELAY=long:100", g.sometimes(3, "ttl=600000"))
	}
	g.add("wait", "800ms")
	g.receive()
}

// request has the consumer of a queue answer to a temporary destination.
func (g *generator) request() {
	p, servers := g.pickPeer(g.native()), g.consumersOf(queue1)
	if len(servers) != 1 || servers[0].amqp() && !g.native() || p.mode != "auto" || servers[0].mode == "transacted" {
		return
	}
	replyTo := harness.Pick(g.Rand, "temp-queue://r", "temp-topic://r")
	if !slices.ContainsFunc(g.receivers, func(r *receiver) bool { return r.peer == p && r.from == replyTo }) {
		r := &receiver{peer: p, name: g.next("k"), from: replyTo}
		g.add("consume", p.name, r.name, r.from)
		g.receivers = append(g.receivers, r)
	}
	body := g.sendTo(p, queue1, "reply="+replyTo)
	g.receive()
	g.add("reply", servers[0].name, body, g.next("m"))
	g.pending = true
}
