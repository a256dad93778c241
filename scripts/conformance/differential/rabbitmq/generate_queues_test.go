package rabbitmq

import (
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

// queueModel is what the generator knows about a queue.
type queueModel struct {
	name        string
	declaration []string

	quorum, exclusive, singleActive, rejects, limitedByPolicy bool
	// consumers and holders have the option on of each channel that consumes, or that may hold messages.
	consumers, holders []string
	priority           int // of the last consumer
}

func (q *queueModel) refusesGets() bool { return q.quorum && q.singleActive }

func (g *generator) anyQueue() *queueModel { return g.queues[g.IntN(3)/2] }

func (g *generator) queue(name string) *queueModel {
	for _, q := range g.queues {
		if q != nil && q.name == name {
			return q
		}
	}
	return nil
}

func (g *generator) declare(name string) *queueModel {
	q := &queueModel{name: name, quorum: g.oneIn(3), singleActive: g.oneIn(6)}
	if old := g.queue(name); old != nil {
		q.limitedByPolicy = old.limitedByPolicy
	}
	limit := g.maybe(2, g.pick("x-max-length=1", "x-max-length=2", "x-max-length=4", "x-max-length-bytes=7"))
	words := []string{name, limit, g.maybe(6, "x-message-ttl=600000"), g.maybe(8, "x-expires=600000"),
		g.maybe(8, "x-consumer-timeout=600000")}
	if q.singleActive {
		words = append(words, "x-single-active-consumer=true")
	}
	if q.quorum { // it rejects no messages (quorum-length-limit)
		overflow := "reject-publish-dlx"
		if limit != "" || q.limitedByPolicy { // quorum-reject-publish-dlx
			overflow = "drop-head"
		}
		words = append(words, "x-queue-type=quorum", g.maybe(2, fmt.Sprint("x-delivery-limit=", g.IntN(3))),
			g.maybe(3, "x-overflow="+g.pick("drop-head", overflow)),
			g.maybe(3, "x-dead-letter-strategy="+g.pick("at-most-once", "at-least-once")),
			"consumers=false") // quorum-consumer-count
		q.rejects = slices.Contains(words, "x-overflow=reject-publish-dlx")
	} else {
		q.exclusive = g.oneIn(8)
		q.rejects = g.oneIn(3) && !q.limitedByPolicy
		words = append(words, g.classicOptions(q)...)
	}
	if name == "q" {
		words = append(words, g.deadLetterRoute(q)...)
	}
	q.declaration = words
	g.add("queue", append(slices.Clone(words), g.user(q))...)
	return q
}

func (g *generator) classicOptions(q *queueModel) []string {
	words := []string{g.maybe(3, "durable=false"), g.maybe(10, "auto-delete=true"), g.maybe(3, "x-max-priority=4")}
	if q.exclusive {
		words = append(words, "exclusive=true")
	}
	if q.rejects {
		words = append(words, "x-overflow="+g.pick("reject-publish", "reject-publish-dlx"))
	}
	return words
}

// deadLetterRoute leads back only to a classic queue that has room (quorum-dead-letter-count, full-dead-letter-target).
func (g *generator) deadLetterRoute(q *queueModel) []string {
	switch {
	case g.delays && !q.quorum && !q.rejects && g.oneIn(2):
		return []string{"x-dead-letter-exchange=", "x-dead-letter-routing-key=w"}
	case g.oneIn(3):
		return []string{"x-dead-letter-exchange=", "x-dead-letter-routing-key=d"}
	}
	return []string{g.pick("x-dead-letter-exchange=amq.fanout", "x-dead-letter-exchange=amq.fanout", "")}
}

// user selects a connection that may use a queue.
func (g *generator) user(q *queueModel) string {
	if q.exclusive {
		return "on=a"
	}
	return g.anywhere()
}

func (g *generator) newChannelFor(q *queueModel) string {
	g.channels++
	return fmt.Sprint(g.user(q), g.channels)
}

// redeclare repeats a declaration, sometimes with another argument. That fails unless the queue has been deleted.
func (g *generator) redeclare() {
	q := g.anyQueue()
	g.add("queue", append(slices.Clone(q.declaration), g.maybe(5, "passive=true"), g.user(q),
		g.maybe(3, g.pick("x-message-ttl=700000", "x-queue-leader-locator=balanced", "x-unknown=1")))...)
}

func (g *generator) recreate() {
	i := g.IntN(2)
	q := g.queues[i]
	if !q.quorum && g.oneIn(2) { // conditional-deletion
		g.add("delete", q.name, g.pick("if-empty=true", "if-unused=true"), g.user(q))
	}
	g.add("delete", q.name, g.user(q))
	g.queues[i] = g.declare(q.name)
	g.see()
}

func (g *generator) purge() {
	if q := g.anyQueue(); g.purges || !q.quorum {
		g.add("purge", q.name, g.user(q))
	}
}

// get leaves at most one message of a quorum queue unacknowledged or requeued at a time (quorum-requeue-order).
func (g *generator) get() {
	q := g.anyQueue()
	on := g.newChannelFor(q)
	if g.oneIn(4) || q.quorum && len(q.holders) > 0 {
		g.add("get", q.name, "auto-ack=true", on)
		return
	}
	g.add("get", q.name, on)
	if !q.quorum && g.oneIn(2) {
		g.add("get", q.name, on)
	}
	q.holders = append(q.holders, on)
	if g.oneIn(2) {
		g.settleOn(q, on)
	}
}

// consume gives each consumer of a queue another priority, so that it is certain which of them gets a message. A quorum
// queue gets one consumer with room for one message (quorum-requeue-order).
func (g *generator) consume() {
	q := g.anyQueue()
	if q.quorum && len(q.holders) > 0 {
		return
	}
	on, prefetch := g.newChannelFor(q), g.pick("prefetch=1", "prefetch=2", "prefetch=0", "auto-ack=true")
	exclusive := g.maybe(8, "exclusive=true")
	if q.quorum { // quorum-exclusive-consumer
		exclusive = ""
	}
	if q.quorum && prefetch != "auto-ack=true" {
		prefetch = "prefetch=1"
	}
	if !q.quorum && g.oneIn(4) { // global-prefetch
		g.add("qos", fmt.Sprint("count=", 1+g.IntN(2)), "global=true", on)
		prefetch = ""
	}
	q.priority = -q.priority
	if q.priority >= 0 {
		q.priority++
	}
	g.add("consume", q.name, prefetch, fmt.Sprint("x-priority=", q.priority), exclusive, on)
	q.consumers, q.holders = append(q.consumers, on), append(q.holders, on)
	g.see()
}

func (g *generator) settle() {
	if q := g.anyQueue(); len(q.holders) > 0 {
		g.settleOn(q, harness.Pick(g.Rand, q.holders...))
	}
}

func (g *generator) settleOn(q *queueModel, on string) {
	verb, requeue := g.pick("ack", "ack", "nack", "nack", "reject", "reject", "recover"), g.maybe(2, "requeue=true")
	if verb != "recover" && g.oneIn(4) && !slices.Contains(g.transactional, on) {
		g.transactional = append(g.transactional, on)
		g.add("tx", "select", on)
	}
	switch verb {
	case "recover":
		g.add(verb, on)
	case "ack":
		g.add(verb, g.maybe(2, "last"), g.maybe(3, "multiple=true"), on)
	default:
		g.add(verb, g.maybe(2, "last"), g.maybe(3, "multiple=true"), requeue, on)
	}
	if slices.Contains(g.transactional, on) {
		g.add("tx", g.pick("commit", "commit", "rollback"), on)
	}
	g.see()
}

// leave ends a consumer or closes a channel. A single active consumer ends with its channel (single-active-handover).
func (g *generator) leave() {
	q := g.anyQueue()
	if len(q.holders) == 0 {
		return
	}
	on := harness.Pick(g.Rand, q.holders...)
	same := func(other string) bool { return other == on }
	if slices.Contains(q.consumers, on) && !q.singleActive && g.oneIn(2) {
		g.add("cancel", q.name, on)
	} else {
		g.add("close", on)
		q.holders = slices.DeleteFunc(q.holders, same)
	}
	q.consumers = slices.DeleteFunc(q.consumers, same)
	g.see()
}

// reconnect closes a connection that has at most one channel of each queue. Several would end in any order.
func (g *generator) reconnect() {
	connection := g.anywhere()
	on := func(channel string) bool { return channel[:len(connection)] == connection }
	for _, q := range g.queues {
		if len(q.holders)-len(slices.DeleteFunc(slices.Clone(q.holders), on)) > 1 {
			return
		}
	}
	for _, q := range g.queues {
		q.holders, q.consumers = slices.DeleteFunc(q.holders, on), slices.DeleteFunc(q.consumers, on)
	}
	g.add("disconnect", connection, g.maybe(2, "abrupt=true"))
	g.see()
}
