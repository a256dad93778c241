package rabbitmq

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// routes generates a scenario that combines each way to send, each type of exchange and queue, and each way to receive.
// Its names, keys and headers come from their grammars. Its queues have no limits, and dead-letter to the queue d.
type routes struct {
	*generator
	sources, targets []object // the exchanges, and the queues and streams
}

// object is an exchange or a queue.
type object struct{ name, kind string }

var (
	exchangeKinds = []string{"direct", "fanout", "topic", "headers", "x-consistent-hash", "x-local-random"}
	queueKinds    = map[string][]string{
		"classic":      {"x-queue-type=classic"},
		"non-durable":  {"durable=false"},
		"server-named": {"exclusive=true"},
		"quorum":       {"x-queue-type=quorum", "consumers=false"},
		"stream":       {"x-queue-type=stream"},
	}
)

func (g *routes) generate() {
	g.add("queue", "d", "durable=false")
	g.add("bind", "amq.fanout", "d")
	for i := range 3 {
		g.declareTarget(i)
		g.declareSource(i)
	}
	for range 6 {
		g.connect()
	}
	actions := []func(){
		g.send, g.send, g.send, g.send, g.send, g.sendInTransaction, g.sendOverHTTP, g.connect, g.disconnect,
		g.reject, g.request, g.matchPolicy,
	}
	for range 12 {
		harness.Pick(g.Rand, actions...)()
	}
	if g.oneIn(2) {
		g.sendDelayed()
	}
	if g.oneIn(4) {
		g.rejectWithExtraKeys()
	}
	g.add("see", "d")
	for _, q := range g.targets {
		g.receive(q)
	}
	g.add("see", "d")
	g.add("drain", "d")
}

// addWithKey adds a step with a key between two lists of words. Unlike other words, the key may be empty.
func (g *routes) addWithKey(verb string, before []string, key string, after ...string) {
	step := harness.NewStep(verb, after...)
	step.Words = slices.Concat(before, []string{key}, step.Words)
	g.steps = append(g.steps, step)
}

func (g *routes) declareTarget(i int) {
	q := object{g.name(fmt.Sprint("q", i)), g.pick("classic", "non-durable", "non-durable", "server-named", "quorum")}
	route := []string{"x-dead-letter-exchange=amq.fanout", g.maybe(3, "x-dead-letter-routing-key="+g.routingKey())}
	if g.stream && i == 0 {
		q.kind, route = "stream", nil
	} else if q.kind == "server-named" {
		q.name = fmt.Sprint("@g", i)
	}
	g.targets = append(g.targets, q)
	g.add("queue", slices.Concat([]string{q.name}, queueKinds[q.kind], route)...)
}

func (g *routes) declareSource(i int) {
	x := object{name: g.name(fmt.Sprint("x", i))}
	x.kind = g.pick("topic", "headers", g.pick(exchangeKinds...), g.pick(exchangeKinds...))
	words := []string{x.name, x.kind, g.anywhere()}
	if i > 0 {
		words = append(words, g.maybe(2, "arg.alternate-exchange="+g.source().name))
	}
	if x.kind == "x-consistent-hash" {
		words = append(words, g.pick("", "arg.hash-header=a", "arg.hash-property=message_id"))
	}
	g.sources = append(g.sources, x)
	g.add("exchange", words...)
}

func (g *routes) source() object { return harness.Pick(g.Rand, g.sources...) }
func (g *routes) target() object { return harness.Pick(g.Rand, g.targets...) }

// connect gives an exchange that chooses one of its queues no choice (consistent-hash, local-random).
func (g *routes) connect() {
	x, to, key := g.source(), g.target().name, g.bindingKey()
	var options []string
	if g.oneIn(6) {
		to, options = g.source().name, []string{"to=exchange"}
	}
	switch x.kind {
	case "x-consistent-hash":
		to, key, options = g.targets[0].name, "2", nil
	case "x-local-random":
		to, key, options = "d", "", nil
	case "direct":
		key = g.word()
	case "headers":
		options = append(options, g.maybe(2, "x-match="+g.pick("all", "any", "all-with-x", "any-with-x")),
			"arg.a="+g.value(), g.maybe(4, "arg.b="+g.scalar()), g.maybe(3, "x-c="+g.scalar()))
		options = slices.DeleteFunc(options, func(o string) bool { return strings.Contains(o, "=time:") }) // header-types
	}
	g.addWithKey("bind", []string{x.name, to}, key, options...)
	g.bindings = append(g.bindings, g.steps[len(g.steps)-1].Words)
}

func (g *routes) disconnect() {
	words := harness.Pick(g.Rand, g.bindings...)
	g.addWithKey("unbind", words[:2], words[2], slices.Concat(words[3:], []string{g.anywhere()})...)
}

func (g *routes) body() string {
	g.messages++
	return fmt.Sprint("m", g.messages)
}

func (g *routes) properties() []string {
	words := []string{
		g.maybe(3, "delivery-mode="+g.pick("1", "2")), g.maybe(5, fmt.Sprint("priority=", g.IntN(5))),
		g.maybe(6, "expiration=600000"), g.maybe(8, "user-id=guest"), g.maybe(8, "timestamp=1700000000"),
		"h.a=" + g.scalar(), g.maybe(3, "h.b="+g.scalar()), g.maybe(3, "h.x-c="+g.scalar()),
		g.maybe(8, "h."+g.name("h")+"="+g.scalar()),
	}
	for _, name := range textProperties {
		words = append(words, g.maybe(8, name+"="+g.name("p")))
	}
	if g.stream { // stream-nested-headers
		return append(words, g.maybe(2, "h.x-stream-filter-value="+g.pick("a", "b")))
	}
	return append(words, g.maybe(4, "h.n="+g.value()), g.maybe(6, "h.CC=["+g.joined(0, 2, ",", g.routingKey)+"]"),
		g.maybe(6, "h.BCC=["+g.routingKey()+"]"))
}

var textProperties = []string{
	"content-type", "content-encoding", "correlation-id", "reply-to", "message-id", "type", "app-id",
}

func (g *routes) send() { g.sendOn(g.anywhere()) }

func (g *routes) sendOn(on string) {
	key, to := g.routingKey(), "to="+g.source().name
	if g.oneIn(4) {
		key, to = g.target().name, ""
	}
	words := []string{g.body(), to, g.maybe(2, "mandatory=true"), on}
	g.addWithKey("publish", nil, key, append(words, g.properties()...)...)
}

// sendInTransaction changes a binding before the commit.
func (g *routes) sendInTransaction() {
	on := g.newChannel()
	g.add("tx", "select", on)
	g.sendOn(on)
	harness.Pick(g.Rand, g.connect, g.disconnect)()
	g.add("tx", g.pick("commit", "commit", "commit", "rollback"), on)
}

// sendDelayed changes the bindings of a delayed-message exchange while a message waits. The exchange has no alternate
// exchange, and the message is not mandatory (delayed-unroutable).
func (g *routes) sendDelayed() {
	key, on := g.pick("a", "b", "a.b"), g.newChannel()
	binding := func() []string {
		if g.oneIn(3) {
			return []string{"later", g.source().name, key, "to=exchange"}
		}
		return []string{"later", g.target().name, key}
	}
	kind := g.pick("direct", "fanout", "direct", "headers") // delayed-topic
	g.add("policy", "p")                                    // deletes the policy of matchPolicy
	g.add("exchange", "later", "x-delayed-message", "x-delayed-type="+kind, g.anywhere())
	g.add("bind", "amq.direct", "later", key, "to=exchange")
	g.add("queue", "due", "durable=false")
	g.add("bind", "later", "due", key)
	early := binding()
	g.add("bind", early...)
	transactional := g.oneIn(4)
	if transactional {
		g.add("tx", "select", on)
	}
	g.add("within", "1500ms")
	words := []string{key, g.body(), "to=" + g.pick("later", "later", "amq.direct"), on,
		"h.x-delay=" + g.pick("1500", "1500", "int64:1500", "int16:1500", "0", "-5")}
	g.add("publish", append(words, g.properties()...)...)
	if transactional {
		g.add("tx", "commit", on)
	}
	g.add("bind", binding()...)
	if g.oneIn(2) {
		g.add("unbind", early...)
	}
	g.add("wait", "1500ms")
	counted := []string{"due", "d"}
	for _, q := range g.targets {
		if q.kind != "stream" {
			counted = append(counted, q.name)
		}
	}
	g.add("see", counted...)
	g.add("drain", "due")
}

// rejectWithExtraKeys has a dead letter find its queue by a key in CC or BCC.
func (g *routes) rejectWithExtraKeys() {
	g.add("queue", "first", g.pick("", "durable=false", "x-queue-type=quorum"), "x-dead-letter-exchange=amq.topic",
		g.maybe(4, "x-dead-letter-routing-key=other"), g.anywhere())
	g.add("bind", "amq.topic", "d", "extra.*")
	g.add("publish", "first", g.body(), "h."+g.pick("CC", "BCC", "BCC")+"=[none,extra.a]", g.anywhere())
	g.add("get", "first")
	g.add("reject")
}

func (g *routes) sendOverHTTP() {
	properties := fmt.Sprintf("{'headers':{'a':%s},'%s':'%s'}", g.pick("1", "2", "1.5", "'1'", "true"),
		g.pick("content_type", "correlation_id", "message_id", "type"), g.name("p"))
	g.add("http", "POST", "exchanges/NS/"+url.PathEscape(g.source().name)+"/publish", "show=routed", g.anywhere(),
		fmt.Sprintf("body={'routing_key':'%s','payload':'%s','payload_encoding':'string','properties':%s}",
			g.routingKey(), g.body(), properties))
}

func (g *routes) reject() {
	if q := g.target(); q.kind != "stream" {
		g.add("get", q.name)
		g.add(g.pick("reject", "nack"))
		g.add("see", "d")
	}
}

// request makes a call with direct reply-to through a queue of its own.
func (g *routes) request() {
	client, server, body := g.newChannel(), g.newChannel(), g.body()
	queue := g.name(body)
	g.add("queue", queue, g.pick("durable=false", "durable=false", "x-queue-type=quorum"))
	g.add("consume", "amq.rabbitmq.reply-to", "auto-ack=true", client)
	g.add("publish", queue, body, "reply-to=amq.rabbitmq.reply-to", client)
	g.add("get", queue, "auto-ack=true", server)
	transactional := g.oneIn(3)
	if transactional {
		g.add("tx", "select", server)
	}
	g.add("reply", body, g.maybe(2, "mandatory=true"), server)
	if transactional {
		g.add("tx", "commit", server)
	}
	g.add("see", "-")
}

// matchPolicy gives the exchanges that match a pattern an alternate exchange.
func (g *routes) matchPolicy() {
	var names []string
	for _, x := range g.sources {
		names = append(names, x.name)
	}
	g.add("policy", "p", g.pattern(names), "apply-to=exchanges", "alternate-exchange=amq.fanout", g.anywhere())
	g.add("http", "GET", "exchanges/NS/"+url.PathEscape(g.source().name), "show=name,type,policy,arguments")
}

func (g *routes) receive(q object) {
	switch {
	case q.kind == "stream":
		g.readStream(q, "x-stream-offset=first")
		g.readStream(q, "x-stream-offset="+g.pick("first", "last", "next", "1", "int64:2", "1h", "2D", "time:1700000000"),
			g.maybe(2, "x-stream-filter="+g.pick("a", "[a,b]")), g.maybe(2, "x-stream-match-unfiltered=true"))
	case q.kind != "server-named" && g.oneIn(3):
		g.add("http", "POST", "queues/NS/"+url.PathEscape(q.name)+"/get", g.anywhere(),
			"body={'count':20,'ackmode':'ack_requeue_false','encoding':'auto'}", "show=*")
	case g.oneIn(2):
		g.add("consume", q.name, g.maybe(2, "auto-ack=true"), g.maybe(4, "exclusive=true"), g.maybe(4, "no-local=true"))
	default:
		g.add("drain", q.name)
	}
}

func (g *routes) readStream(s object, options ...string) {
	g.add("consume", append([]string{s.name, "prefetch=100", g.newChannel()}, options...)...)
}

// explain recognizes the kept difference that the generator does not avoid.
func explain(d harness.Difference) string {
	sameButForVoid := func(want, got string) bool { return strings.ReplaceAll(want, `"undefined"`, "null") == got }
	if d.Step().Verb == "http" && slices.EqualFunc(d.Want, d.Got, sameButForVoid) {
		return "management-void-header"
	}
	return ""
}
