package activemq

import (
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// selectors use numbers only in comparisons (selector-arithmetic).
var selectors = []string{
	"n = 1", "n > 1 OR s = 'x'", "s IS NULL", "s LIKE 'y%'", "JMSType = 'order' OR n IS NOT NULL", "JMSPriority >= 4",
	"JMSReplyTo IS NULL", "JMSDestination LIKE '%.1'", "s NOT IN ('x') OR JMSCorrelationID = 'c'",
}

// selector gives STOMP's selectors a text of their own (selector-cache).
func (g *generator) selector(p *peer) string {
	text := harness.Pick(g.Rand, selectors...)
	if p.client == "stomp" {
		text = "(" + text + ")"
	}
	return "selector=" + text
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
		queue1+","+queue2, virtualQueue, topic1, topic1, "topic://$.t.*", "topic://$.t.>", virtualTopic)}
	words := []string{g.sometimes(3, g.selector(p))}
	r.selective = words[0] != ""
	if strings.HasPrefix(r.from, "topic:") {
		taken := slices.ContainsFunc(g.receivers, func(o *receiver) bool { return o.peer == p && o.durable != "" })
		r.durable = when(!taken, g.sometimes(2, "d"))
		words = append(words, when(r.durable != "", "durable=d"), when(r.durable == "", g.sometimes(4, "nolocal=true")))
	} else {
		// The order in which competing consumers take turns is undefined, so all but one stand by.
		rivals := g.consumersOf(r.from)
		r.exclusive = !p.amqp() && (len(rivals) > 0 || g.IntN(3) == 0)
		if slices.ContainsFunc(rivals, func(o *receiver) bool { return !o.exclusive || !r.exclusive || o.from != r.from }) {
			return
		}
		words = append(words, when(r.exclusive, "exclusive=true"))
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
	g.add("consume", p.name, name, harness.Pick(g.Rand, queue1, queue1, queue2, virtualQueue), "browse=true",
		"uncounted=true", g.sometimes(3, g.selector(p)))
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
		return len(r.unsettled) == 0 || r.mode == "auto" || r.java() && r.mode == "transacted"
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
	g.add(verb, r.name, body)
	r.unsettled = slices.Delete(r.unsettled, i, i+1)
	if r.mode == "client" { // repeated-acknowledgement
		r.unsettled = nil
	}
}
