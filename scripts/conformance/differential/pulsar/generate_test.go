package pulsar

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// generate makes a scenario about the messages of one topic, about several topics, or about schemas.
func generate(random *rand.Rand) harness.Scenario {
	g := &generator{script: script{random: random}}
	length := 15 + random.IntN(24)
	if g.oneIn(5) {
		return g.schemaScenario(length)
	}
	g.batches, g.deadLetters = g.oneIn(2), g.oneIn(4)
	g.indexAcks = g.batches && g.oneIn(2)
	g.encryption, g.schema = g.sometimes(5, "encrypted=true"), g.sometimes(4, "schema=STRING")
	g.indexAcks = g.indexAcks && g.encryption == "" // encrypted-index-acks
	g.topic, g.subscriptions = g.topicName("a"), []string{g.subscriptionName("s1"), g.subscriptionName("s2")}
	g.keys = []string{g.text(), g.text(), g.text(), g.text()}
	switch {
	case g.oneIn(5):
		return g.topicsScenario(length * 2 / 3)
	case g.oneIn(8):
		return g.nonPersistentScenario(length / 2)
	case g.oneIn(10):
		return g.fencingScenario(length)
	}
	return g.messageScenario(length)
}

func (g *generator) messageScenario(length int) harness.Scenario {
	if g.deadLetters {
		g.step("consumer", "d", "dead", "keep", g.schema)
	}
	g.transactions, g.anyOrder = g.oneIn(4), g.sometimes(4, "any-order=true")
	g.createTopic()
	g.openProducer()
	g.openConsumer()
	moves := []func(){g.send, g.send, g.send, g.send, g.send, g.ack, g.ack, g.ack, g.nack, g.nack, g.openProducer,
		g.openConsumer, g.openConsumer, g.openReader, g.close, g.reopen, g.reopen, g.seek, g.moveCursor, g.skip,
		g.unsubscribe, g.unload, g.inspect, g.inspect, g.toggleDeduplication, g.alterTopic, g.takeOver}
	if g.deadLetters {
		moves = append(moves, g.retry)
	}
	if g.transactions {
		moves = append(moves, g.transact, g.transact, g.transact)
	}
	for len(g.steps) < length {
		harness.Pick(g.random, moves...)()
	}
	switch {
	case g.oneIn(6) && !g.transactions: // expiry-gaps
		g.expire()
	case g.oneIn(5):
		g.exceedQuota()
	case g.oneIn(4) && !g.transactions: // expiry-gaps
		g.exceedAgeQuota()
	case g.oneIn(2) && !g.hasChunks && g.encryption == "": // opaque-compaction
		g.compact()
	}
	return harness.Scenario{Steps: g.steps}
}

// script collects steps.
type script struct {
	random *rand.Rand
	steps  []harness.Step
}

func (s *script) step(verb string, words ...string) {
	s.steps = append(s.steps, harness.NewStep(verb, words...))
}

func (s *script) oneIn(n int) bool                    { return s.random.IntN(n) == 0 }
func (s *script) pick(words ...string) string         { return harness.Pick(s.random, words...) }
func (s *script) sometimes(n int, word string) string { return harness.Sometimes(s.random, n, word) }
func (s *script) broker() string                      { return fmt.Sprint("broker=", s.random.IntN(3)) }

func when(condition bool, word string) string {
	if condition {
		return word
	}
	return ""
}

// generator works on one topic. It knows what may be open, so that each step has only one possible answer.
type generator struct {
	script
	batches, indexAcks, deadLetters, transactions bool

	topic               string
	subscriptions, keys []string
	// These are options of all producers and consumers, or empty.
	encryption, schema, domain, anyOrder string

	hasChunks     bool // which may be compressed
	partitions    int  // 0: not partitioned
	labels        int
	producers     []plannedProducer
	consumers     []plannedConsumer
	messages      []string
	durable       map[string]bool // the subscriptions that certainly exist
	deduplication bool
	hasMarkers    bool // of transactions
	resetInBatch  bool // which Pulsar keeps as acknowledged batch indexes
}

type plannedProducer struct {
	label                  string
	named, batches, chunks bool
}

// plannedConsumer is a reader if it has no subscription.
type plannedConsumer struct {
	label, subscription, kind string
	priority                  int
}

func (g *generator) label(prefix string) string {
	g.labels++
	return fmt.Sprint(prefix, g.labels)
}

func (g *generator) createTopic() {
	g.partitions, g.durable = harness.Pick(g.random, 0, 0, 0, 1, 2), map[string]bool{}
	if g.oneIn(4) {
		g.step("partitions", g.topic, g.broker())
	}
	if g.partitions == 0 {
		g.step("topic", "PUT", g.topic, g.broker())
	} else {
		g.step("topic", "PUT", g.topic+"/partitions", fmt.Sprint("body=", g.partitions), g.broker())
	}
}

// part names the topic, or its first partition.
func (g *generator) part() string { return g.topic + when(g.partitions > 0, "-partition-0") }

func (g *generator) openProducer() {
	if len(g.producers) == 3 {
		return
	}
	name, batches := g.pick("", "alice", "bob", "carol"), g.batches && !g.oneIn(3)
	p := plannedProducer{g.label("p"), name != "", batches, !batches && g.oneIn(4)}
	// A producer that some partitions refuse may hold the others for a moment.
	exclusive := g.partitions == 0 && g.oneIn(8)
	// The Go client does not escape these characters in an HTTP lookup.
	byHTTP := g.oneIn(5) && !strings.ContainsAny(unescaped(g.topic), `;+%\`)
	g.producers = append(g.producers, p)
	g.hasChunks = g.hasChunks || p.chunks
	g.step("producer", p.label, g.topic, when(p.named, "name="+name), when(batches, "batches=true"),
		when(p.chunks, "chunks=true"), when(exclusive, "mode=exclusive"), when(byHTTP, "lookup=http"),
		g.sometimes(3, "compression="+g.pick("lz4", "zlib", "zstd", "snappy")),
		g.sometimes(5, "properties="+g.properties()),
		when(!g.oneIn(4), g.encryption), g.schema, g.domain, g.broker())
}

func (g *generator) send() {
	if len(g.producers) == 0 {
		g.openProducer()
	}
	g.sendWith(harness.Pick(g.random, g.producers...), "")
}

func (g *generator) sendWith(p plannedProducer, option string) {
	words := []string{p.label}
	for range 1 + g.random.IntN(3) {
		words = append(words, g.label("m"))
	}
	g.messages = append(g.messages, words[1:]...)
	// Key_Shared places a message without a key by its producer's name, which the server may have chosen.
	// Batches have no ordering key (batch-ordering-key), and chunks no chosen sequence ID (duplicate-chunks).
	g.step("send", append(words, when(!p.named || g.oneIn(2), "key="+g.pick(g.keys...)),
		when(!p.batches && g.oneIn(4), "ordering-key="+g.pick(g.keys...)),
		g.sometimes(3, "properties="+g.properties()), g.sometimes(12, "null=true"),
		g.sometimes(8, "local=true"), option,
		g.sometimes(5, "event-time=1234"), g.sometimes(8, "delay=1h"), when(p.chunks && g.oneIn(2), "size=2500"),
		when(!p.chunks && g.oneIn(4), fmt.Sprint("sequence=", g.random.IntN(12))),
		when(g.partitions > 1, fmt.Sprint("partition=", g.random.IntN(max(g.partitions, 1)))))...)
}

func (g *generator) members(subscription string) []plannedConsumer {
	return slices.DeleteFunc(slices.Clone(g.consumers),
		func(c plannedConsumer) bool { return c.subscription != subscription })
}

// openConsumer gives the consumers of a subscription different priorities or hash ranges. Pulsar does not define which
// of several equal consumers gets a message (failover-choice).
func (g *generator) openConsumer() {
	c := plannedConsumer{label: g.label("c"),
		subscription: g.pick(g.subscriptions[0], g.subscriptions[0], g.subscriptions[1], "volatile"),
		kind:         g.pick("exclusive", "shared", "shared", "failover", "key", "sticky"), priority: g.random.IntN(2)}
	others, refused := g.members(c.subscription), false
	if len(others) > 0 {
		first := others[0]
		if !g.oneIn(5) {
			c.kind = first.kind
		}
		if len(others) > 1 || c.kind == "key" && first.kind == "key" {
			return
		}
		c.priority, refused = 1-first.priority, c.kind != first.kind || c.kind == "exclusive"
	}
	if !refused {
		g.consumers = append(g.consumers, c)
		g.durable[c.subscription] = c.subscription != "volatile"
	}
	kind := "type=" + c.kind
	if c.kind == "sticky" {
		kind = "type=key"
	}
	g.step("consumer", c.label, g.topic, c.subscription, kind, fmt.Sprint("priority=", c.priority),
		when(c.kind == "sticky", "ranges="+[]string{"0,30000", "30001,65535"}[c.priority]),
		when(c.subscription == "volatile", "durable=false"), g.sometimes(2, "from=earliest"),
		when(g.indexAcks && !g.oneIn(4), "index-acks=true"), g.sometimes(3, "receipts=true"),
		g.sometimes(3, "inclusive=true"), when(g.deadLetters && c.kind == "shared", "max-deliveries=2"),
		g.sometimes(5, "properties="+g.properties()), g.sometimes(5, "subscription-properties="+g.properties()),
		g.sometimes(8, "replicated=true"), when(kind == "type=key", g.anyOrder), g.encryption, g.schema, g.broker())
}

func (g *generator) position() string {
	if len(g.messages) == 0 || g.oneIn(4) {
		return g.pick("earliest", "latest")
	}
	return g.pick(g.messages...)
}

func (g *generator) openReader() {
	if g.partitions > 0 || len(g.members("")) == 2 {
		return
	}
	c := plannedConsumer{label: g.label("r")}
	g.consumers = append(g.consumers, c)
	g.step("reader", c.label, g.topic, g.position(), g.sometimes(2, "inclusive=true"),
		g.encryption, g.schema, g.broker())
}

// subscriber returns a consumer that is no reader.
func (g *generator) subscriber() (plannedConsumer, bool) {
	if len(g.consumers) == 0 {
		return plannedConsumer{}, false
	}
	c := harness.Pick(g.random, g.consumers...)
	return c, c.subscription != ""
}

func (g *generator) recent() string { return g.pick(g.messages[max(len(g.messages)-6, 0):]...) }

func (g *generator) ack() {
	c, ok := g.subscriber()
	switch {
	case !ok || len(g.messages) == 0:
	case (c.kind == "exclusive" || c.kind == "failover") && g.oneIn(3):
		g.step("ack", c.label, g.recent(), "cumulative=true")
	default:
		g.step("ack", c.label, g.recent(), g.recent())
	}
}

func (g *generator) nack() {
	if c, ok := g.subscriber(); ok && len(g.messages) > 0 {
		g.step("nack", c.label, g.recent())
	}
}

func (g *generator) forget(label string) {
	g.producers = slices.DeleteFunc(g.producers, func(p plannedProducer) bool { return p.label == label })
	g.consumers = slices.DeleteFunc(g.consumers, func(c plannedConsumer) bool { return c.label == label })
}

func (g *generator) open() (labels []string) {
	for _, p := range g.producers {
		labels = append(labels, p.label)
	}
	for _, c := range g.consumers {
		labels = append(labels, c.label)
	}
	return labels
}

func (g *generator) close() {
	if labels := g.open(); len(labels) > 0 {
		label := g.pick(labels...)
		g.forget(label)
		g.step("close", label)
	}
}

func (g *generator) closeAll() {
	for _, label := range g.open() {
		g.forget(label)
		g.step("close", label)
	}
}

// reopen leaves out consumers with a peer, which may or may not get messages in the meantime.
func (g *generator) reopen() {
	if c, ok := g.subscriber(); ok && g.alone(c.subscription) {
		g.step("reopen", c.label)
	} else if len(g.producers) > 0 {
		g.step("reopen", harness.Pick(g.random, g.producers...).label)
	}
}

// alone reports whether the order in which a subscription's consumers reconnect cannot matter.
func (g *generator) alone(subscription string) bool {
	return subscription == "" || len(g.members(subscription)) <= 1
}

func (g *generator) seek() {
	if c, _ := g.subscriber(); c.label != "" && g.alone(c.subscription) {
		g.step("seek", c.label, g.position(), when(g.partitions > 0 || g.oneIn(2), "by=time"))
	}
}

func (g *generator) moveCursor() {
	switch subscription := g.pick(g.subscriptions...); {
	case !g.durable[subscription] && g.partitions == 0:
		g.durable[subscription] = true
		g.step("cursor", "create", g.topic, subscription, g.position(), g.broker())
	case !g.alone(subscription):
	case g.partitions > 0 || g.oneIn(3): // reset-partitioned
		g.step("cursor", "reset", g.topic, subscription, g.position(), "by=time", g.broker())
	default:
		to := g.position()
		excluded := g.oneIn(3) && to != "latest" // reset-past-latest
		g.resetInBatch = g.resetInBatch || g.batches && slices.Contains(g.messages, to)
		g.step("cursor", "reset", g.topic, subscription, to, when(excluded, "excluded=true"), g.broker())
	}
}

func (g *generator) skip() {
	path := subscriptionPath(g.pick(g.subscriptions...))
	if g.batches || g.oneIn(3) { // counting-batches
		g.step("topic", "POST", g.topic+path+"/skip_all", g.broker())
	} else {
		g.step("topic", "POST", fmt.Sprint(g.part(), path, "/skip/", 1+g.random.IntN(3)), g.broker())
	}
}

func (g *generator) unsubscribe() {
	c, ok := g.subscriber()
	if !ok {
		return
	}
	if g.oneIn(3) {
		g.step("topic", "DELETE", g.topic+subscriptionPath(c.subscription), g.broker())
		return
	}
	if g.alone(c.subscription) {
		g.forget(c.label)
		g.durable[c.subscription] = false
	}
	g.step("unsubscribe", c.label)
}

func (g *generator) unload() {
	alone := g.alone(g.subscriptions[0]) && g.alone(g.subscriptions[1]) && g.alone("volatile")
	if !g.indexAcks && !g.resetInBatch && alone { // index-acks-stored
		g.step("topic", "PUT", g.topic+"/unload", g.broker())
	}
}

func (g *generator) inspect() {
	switch subscription := g.pick(g.subscriptions...); {
	case g.oneIn(5) && len(g.consumers) > 0:
		g.step("last", harness.Pick(g.random, g.consumers...).label)
	case g.oneIn(2) && !g.hasChunks && g.encryption == "" && // server-errors
		!g.hasMarkers && // peeked-markers
		(g.partitions == 0 || g.durable[subscription]): // partial-subscription
		g.step("peek", g.part(), subscription, fmt.Sprint(1+g.random.IntN(3)), g.broker())
	case g.batches: // counting-batches
		g.step("get", "topic", g.topic+"/subscriptions", g.broker())
	default:
		g.step("stats", g.part(), g.broker())
	}
}

func (g *generator) toggleDeduplication() {
	g.deduplication = !g.deduplication
	g.step("namespace", "POST", "deduplication", fmt.Sprint("body=", g.deduplication), g.broker())
}

// transact aborts no sends (aborted-go-sends), and acknowledges no part of a batch (aborted-go-index-acks).
func (g *generator) transact() {
	label, end := g.label("x"), g.pick("commit", "commit", "abort")
	g.step("begin", label)
	if c, ok := g.subscriber(); ok && g.durable[c.subscription] && len(g.messages) > 0 && !g.batches {
		g.step("ack", c.label, g.recent(), "txn="+label)
	}
	for _, p := range g.producers {
		if end == "commit" && !p.batches && !p.chunks {
			g.sendWith(p, "txn="+label)
			g.hasMarkers = true
		}
	}
	g.step(end, label)
}

// retry sends a new message through the retry topic to the dead-letter topic.
func (g *generator) retry() {
	label := g.label("c")
	g.step("consumer", label, g.topic, label, "type=shared", "max-deliveries=1", "retry=true", g.encryption, g.schema)
	g.send()
	last := g.messages[len(g.messages)-1]
	g.step("later", label, last)
	g.step("later", label, last)
	g.step("close", label)
}

// takeOver replaces the producers by one that has waited for exclusive access.
func (g *generator) takeOver() {
	if g.partitions > 0 || g.oneIn(2) {
		return
	}
	next := plannedProducer{label: g.label("p")}
	g.step("producer", next.label, g.topic, "mode=wait", g.encryption, g.schema, g.broker())
	for _, p := range g.producers {
		g.step("close", p.label)
	}
	g.producers = []plannedProducer{next}
}

// compact ends a scenario, because the statistics of the subscription __compaction differ.
func (g *generator) compact() {
	g.step("topic", "PUT", g.part()+"/compaction", g.broker())
	g.step("compacted", g.part())
	g.step("consumer", g.label("c"), g.part(), "table", "compacted=true", "from=earliest", g.encryption, g.schema)
}

// alterTopic adds a partition, or deletes the topic and creates it again. Clients close first, since they would
// learn of either at a time of their own.
func (g *generator) alterTopic() {
	if !g.oneIn(2) {
		return
	}
	path := g.topic + when(g.partitions > 0, "/partitions")
	g.closeAll()
	if g.partitions > 0 && g.oneIn(2) {
		g.partitions++
		g.step("topic", "POST", path, fmt.Sprint("body=", g.partitions), g.broker())
	} else {
		g.step("topic", "DELETE", path, g.broker())
		g.messages = nil
		g.createTopic()
	}
	g.openConsumer()
}
