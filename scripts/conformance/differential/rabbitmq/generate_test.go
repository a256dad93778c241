package rabbitmq

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// Half of the generated scenarios are those of the type routes. The others have these objects:
//
//   - The queues q and r, with random types and arguments.
//   - The exchanges x and y, with random types and bindings.
//   - The queue d, which gets only the dead letters of q, so that their order is certain.
//   - Sometimes the queue w, in which messages wait for 50 ms before they go to q.
//   - Sometimes the stream s.
//
// A step whose effects come later is followed by the verb see. Comments name the kept differences that are avoided.
type generator struct {
	*rand.Rand
	steps     []harness.Step
	queues    [2]*queueModel
	exchanges map[string][]string // the words of each declaration
	bindings  [][]string
	messages  int
	channels  int
	// transactional has the option on of each channel that settles in transactions.
	transactional []string
	// delays and stream say that w and s exist.
	delays, stream bool
	// purges says that quorum queues are purged. They then get no high priorities (quorum-priority-phase).
	purges bool
}

func generate(random *rand.Rand) harness.Scenario {
	g := &generator{Rand: random, exchanges: map[string][]string{}}
	if g.oneIn(2) {
		g.stream = g.oneIn(3)
		(&routes{generator: g}).generate()
		return harness.Scenario{Steps: g.steps}
	}
	g.delays, g.stream, g.purges = g.oneIn(6), g.oneIn(5), g.oneIn(2)
	g.setUp()
	actions := []func(){
		g.publish, g.publish, g.publish, g.publish, g.publish, g.publishInTransaction,
		g.get, g.get, g.consume, g.consume, g.settle, g.settle, g.settle, g.leave,
		g.bind, g.unbind, g.recreateExchange, g.redeclare, g.recreate, g.purge, g.policy, g.reconnect,
	}
	for length := 20 + g.IntN(14); len(g.steps) < length; {
		harness.Pick(g.Rand, actions...)()
	}
	for _, name := range []string{"q", "r", "d"} {
		if q := g.queue(name); q == nil || !q.refusesGets() {
			g.add("drain", name)
		}
	}
	return harness.Scenario{Steps: g.steps}
}

func (g *generator) add(verb string, words ...string) {
	g.steps = append(g.steps, harness.NewStep(verb, words...))
}

func (g *generator) oneIn(n int) bool                { return g.IntN(n) == 0 }
func (g *generator) pick(choices ...string) string   { return harness.Pick(g.Rand, choices...) }
func (g *generator) maybe(n int, word string) string { return harness.Sometimes(g.Rand, n, word) }

// anywhere selects the first channel of any connection.
func (g *generator) anywhere() string { return "on=" + g.pick("a", "b", "c") }

// see does not count the stream, whose count RabbitMQ samples.
func (g *generator) see() {
	if g.delays {
		g.add("wait", "200ms")
	}
	g.add("see", "q", "r", "d")
}

func (g *generator) setUp() {
	g.add("queue", "d", g.maybe(3, "durable=false"), g.anywhere())
	g.add("bind", "amq.fanout", "d")
	if g.delays {
		g.add("queue", "w", g.maybe(2, "durable=false"), "x-message-ttl=50", "x-dead-letter-exchange=",
			"x-dead-letter-routing-key=q")
	}
	for i, name := range []string{"q", "r"} {
		g.queues[i] = g.declare(name)
	}
	if g.stream {
		g.add("queue", "s", "x-queue-type=stream", g.maybe(2, "x-max-age=1h"), g.anywhere())
		g.add("consume", "s", "prefetch=100", "on=c-stream", g.maybe(2, "x-stream-offset=first"))
	}
	g.declareExchange("x")
	g.declareExchange("y")
	g.bind()
	g.bind()
}

func (g *generator) declareExchange(name string) {
	words := []string{name, g.pick("direct", "fanout", "topic", "topic", "headers"), g.maybe(4, "durable=false"),
		g.maybe(8, "auto-delete=true")}
	if name == "x" {
		words = append(words, g.maybe(3, "arg.alternate-exchange=y"))
	} else {
		words = append(words, g.maybe(6, "internal=true"))
	}
	g.exchanges[name] = words
	g.add("exchange", append(slices.Clone(words), g.anywhere())...)
}

func (g *generator) recreateExchange() {
	name := g.pick("x", "y")
	g.add("delete-exchange", name, g.maybe(4, "if-unused=true"), g.anywhere())
	g.declareExchange(name)
	g.bind()
}

// bind uses connection a, which owns the exclusive queues.
func (g *generator) bind() {
	words := []string{g.pick("x", "x", "y"), g.pick("q", "q", "r"), g.pick("a", "a.b", g.bindingKey())}
	if g.stream && g.oneIn(3) {
		words[1] = "s"
	} else if g.oneIn(5) {
		words[1] = g.pick("x", "y")
		words = append(words, "to=exchange")
	}
	if g.exchanges[words[0]][1] == "headers" {
		words = append(words, g.maybe(2, "x-match="+g.pick("all", "any", "any-with-x")), g.maybe(2, "arg.a=1"),
			g.maybe(3, "arg.b=text"), g.maybe(4, "x-c=true"))
	}
	g.bindings = append(g.bindings, words)
	g.add("bind", words...)
}

func (g *generator) unbind() { g.add("unbind", harness.Pick(g.Rand, g.bindings...)...) }

// message returns the words of a publish step.
func (g *generator) message() []string {
	words := []string{g.pick("q", "q", "q", "r", "missing")}
	if g.oneIn(2) {
		words = []string{g.pick("a", "a.b", "b"), "to=" + g.pick("x", "x", "y")}
	}
	for range 1 + g.IntN(3) {
		g.messages++
		words = append(words, fmt.Sprint("m", g.messages))
	}
	priority := g.pick("1", "3", "4", "5", "9")
	if g.purges {
		priority = g.pick("1", "3", "4")
	}
	words = append(words, g.maybe(3, "mandatory=true"), g.maybe(3, "priority="+priority), g.maybe(4, "delivery-mode=2"),
		g.maybe(6, "expiration=600000"), g.maybe(3, "h.a=1"), g.maybe(5, "h.b=text"), g.maybe(8, "h.x-c=true"),
		g.maybe(8, g.pick("content-type=t", "correlation-id=c", "reply-to=r", "user-id=guest", "timestamp=1700000000")))
	if !g.stream { // stream-nested-headers
		words = append(words, g.maybe(8, "h."+g.pick("CC", "BCC")+"="+g.pick("[r]", "[a.b]", "[q,a]")))
	}
	return words
}

func (g *generator) publish() {
	if g.delays && g.oneIn(3) && !g.queues[0].rejects {
		g.messages++
		g.add("publish", "w", fmt.Sprint("m", g.messages), g.maybe(3, "expiration=20"), g.anywhere())
	} else {
		g.add("publish", append(g.message(), g.anywhere())...)
	}
	g.see()
}

func (g *generator) publishInTransaction() {
	words := g.message()
	on := g.newChannel()
	g.add("tx", "select", on)
	g.add("publish", append(words, on)...)
	if g.oneIn(2) {
		harness.Pick(g.Rand, g.bind, g.unbind, g.recreateExchange, g.policy)()
	}
	g.add("tx", g.pick("commit", "commit", "rollback"), on)
	g.see()
}

func (g *generator) newChannel() string {
	g.channels++
	return fmt.Sprint(g.anywhere(), g.channels)
}

// policy sets no new limit on a queue that rejects messages (new-rejecting-limit).
func (g *generator) policy() {
	q, name := g.anyQueue(), g.pick("p1", "p2")
	words := []string{name + q.name}
	if !g.oneIn(4) {
		words = append(words, "^"+q.name, "priority="+name[1:], "expires=600000", g.maybe(3, "message-ttl=600000"),
			g.maybe(4, "apply-to="+g.pick("queues", "classic_queues", "quorum_queues", "exchanges")),
			g.maybe(4, g.pick("delivery-limit=1", "queue-mode=lazy")))
		if !q.rejects {
			words = append(words, g.maybe(2, g.pick("max-length=1", "max-length=3", "max-length-bytes=7")))
			q.limitedByPolicy = true
		}
		if q.name == "q" {
			words = append(words, g.maybe(3, "dead-letter-exchange=amq.fanout"))
		}
	}
	g.add("policy", append(words, g.anywhere())...)
	g.add("wait", "200ms")
	g.see()
}
