package activemq

import "github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"

// pipelining has one connection send without waiting. A commit, a synchronous send or the end of the connection follows
// at once, and must neither lose nor overtake a message.
func (g *generator) pipelining() {
	p := &peer{name: "a", client: harness.Pick(g.Rand, "stomp", "amqp", "openwire", "qpid")}
	transacted := p.client != "amqp" && g.IntN(3) == 0
	g.add("connect", p.name, p.client, when(transacted, "mode=transacted"),
		when(p.client == "openwire", "url.jms.useAsyncSend=true"),
		when(p.client == "openwire", g.sometimes(2, "url.jms.producerWindowSize=1024")),
		when(p.client == "qpid", "url.jms.forceAsyncSend=true"))
	g.add("connect", "b", p.client, "broker=1")
	for _, from := range []string{queue1, topic1, virtualQueue} {
		g.add("consume", "b", g.next("k"), from)
	}
	for range 3 {
		for range 1 + g.IntN(5) {
			g.add("send", p.name, harness.Pick(g.Rand, queue1, queue1, topic1, virtualTopic, queue1+","+topic1), g.next("m"),
				when(g.IntN(4) > 0, "async=true"), when(g.transient, "persistent=false"), g.sometimes(4, "kind=bytes"))
		}
		if transacted {
			g.add(harness.Pick(g.Rand, "commit", "commit", "rollback"), p.name)
		}
	}
	if g.IntN(2) == 0 {
		g.add("close", p.name)
	}
	g.add("receive")
}
