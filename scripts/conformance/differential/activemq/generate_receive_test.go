package activemq

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// grammar is for the selectors of a connection.
func (g *generator) grammar(p *peer) selectorGrammar {
	return selectorGrammar{Rand: g.Rand, typed: !g.stompSends, converts: p.client == "stomp"}
}

// consumersOf returns the consumers that compete for a queue.
func (g *generator) consumersOf(queue string) []*receiver {
	return slices.DeleteFunc(slices.Clone(g.receivers), func(r *receiver) bool {
		several := func(from string) bool { return from == bothQueues || strings.Contains(from, ",") }
		return r.from != queue && !(strings.Contains(r.from, ".q.") && strings.Contains(queue, ".q.") &&
			(several(r.from) || several(queue)))
	})
}

func (g *generator) consume() {
	p := g.pickPeer(g.amqpReceives)
	r := &receiver{peer: p, name: g.next("k"), from: harness.Pick(g.Rand, queue1, queue1, queue1, queue2, bothQueues,
		queue1+","+queue2, virtualQueue, topic1, topic1, "topic://$.t.*", "topic://$.t.>", virtualTopic,
		topic1+","+topic2, topic1+",topic://$.t.>")}
	words := []string{g.sometimes(3, g.grammar(p).option())}
	r.selective = words[0] != ""
	if strings.HasPrefix(r.from, "topic:") {
		taken := slices.ContainsFunc(g.receivers, func(o *receiver) bool { return o.peer == p && o.durable != "" })
		r.durable = when(!taken && !strings.Contains(r.from, ","), g.sometimes(2, "d")) // durable-composite
		words = append(words, when(r.durable != "", "durable=d"), when(r.durable == "", g.sometimes(4, "nolocal=true")),
			when(!p.amqp(), g.sometimes(6, "retroactive=true")))
	} else {
		// The order in which competing consumers take turns is undefined, so all but one stand by.
		rivals := g.consumersOf(r.from)
		r.exclusive = !p.amqp() && (len(rivals) > 0 || g.IntN(3) == 0)
		if slices.ContainsFunc(rivals, func(o *receiver) bool { return !o.exclusive || !r.exclusive || o.from != r.from }) {
			return
		}
		noLocal := when(r.from != virtualQueue, g.sometimes(6, "nolocal=true"))
		r.selective = r.selective || noLocal != ""
		words = append(words, when(r.exclusive, "exclusive=true"), noLocal,
			when(!p.amqp() && !r.exclusive, g.sometimes(4, "priority=5")))
	}
	if !strings.ContainsAny(r.from, "*>,") && (!p.amqp() || p.mode == "auto") {
		words = append(words, g.sometimes(5, "prefetch=1", "prefetch=2"))
	}
	g.uncounted = g.uncounted || p.mode != "auto" && (p.amqp() || p.mode == "individual" || p.client == "stomp")
	g.endSends(nil)
	g.receive()
	g.add("consume", append([]string{p.name, r.name, r.from, when(strings.ContainsAny(r.from, "*>,"), "sorted=true"),
		when(g.uncounted, "uncounted=true")}, words...)...)
	g.receivers, g.pending = append(g.receivers, r), true
	g.receive()
}

func (g *generator) browse() {
	if g.priorities {
		return
	}
	p, name := g.pickPeer(g.amqpReceives), g.next("k")
	if p.mode == "transacted" {
		return
	}
	g.endSends(nil)
	g.receive()
	from := harness.Pick(g.Rand, queue1, queue1, queue2, virtualQueue, bothQueues)
	if from == bothQueues && g.hasSentTo(queue1+","+queue2) { // composite-copies
		from = queue1
	}
	g.add("consume", p.name, name, from, "browse=true", when(from == bothQueues, "sorted=true"),
		"uncounted=true", g.sometimes(3, g.grammar(p).option()))
	g.add("receive")
	g.add("cancel", name)
}

func (g *generator) cancel() {
	if len(g.receivers) == 0 {
		return
	}
	g.receive()
	i := g.IntN(len(g.receivers))
	r := g.receivers[i]
	if r.mode == "transacted" || r.java() && r.mode != "auto" { // the client keeps such a consumer's link open
		return
	}
	g.add("cancel", r.name)
	g.receivers, g.pending = slices.Delete(g.receivers, i, i+1), true
}

func (g *generator) settle() {
	holders := slices.DeleteFunc(slices.Clone(g.receivers), func(r *receiver) bool {
		return len(r.unsettled) == 0 || r.mode == "auto" || r.mode == "dups" || r.java() && r.mode == "transacted"
	})
	if len(holders) == 0 {
		return
	}
	g.endSends(nil)
	g.receive()
	r := harness.Pick(g.Rand, holders...)
	i := g.IntN(len(r.unsettled))
	body, verb := r.unsettled[i], "ack"
	// Rejections avoid transient-dead-letters and dead-letter-audit.
	if !r.java() && r.mode == "individual" && !g.transient && !slices.Contains(g.rejected, body) && g.IntN(2) == 0 {
		verb, g.rejected = "reject", append(g.rejected, body)
	}
	if verb == "ack" && r.client == "amqp" {
		verb = harness.Pick(g.Rand, "ack", "release", "modify")
	}
	g.add(verb, r.name, body)
	g.pending = true
	r.unsettled = slices.Delete(r.unsettled, i, i+1)
	if r.mode == "client" { // repeated-acknowledgement
		r.unsettled = nil
	}
}
