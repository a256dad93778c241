package amqpstreams

import (
	"strings"

	"github.com/flotilla-log/flotilla/client"
)

const deadLetterExchange = "x-dead-letter-exchange"

// reject takes the next message of a queue, and rejects it.
func (s suite) reject(queue string) {
	s.Helper()
	r := s.consume(queue, 1)
	d := await(s, r.deliveries)
	s.must(r.ch.Cancel("tag", false))
	s.must(d.Reject(false))
	s.must(r.ch.Close())
}

func testDeadLettersForUnwritableTopics(s suite) {
	s.c.CreateTopic("unwritable", 2, 3, "key.index", "true", "key.index.partitioner", "manual")
	ch := s.channel()
	for source, durable := range map[string]bool{"lasting": true, "fleeting": false} {
		dead := source + ".dead"
		s.must(s.declare(dead))
		s.ok(ch.QueueDeclare(source, durable, false, false, false, table(deadLetterExchange, "")))
		s.must(ch.QueueBind(source, source, "amq.direct", false, nil))
		s.send("amq.direct", "unwritable", "a", "CC", []any{source, dead})
		s.reject(source)
		s.consume(dead, 1).expect("a")
	}
}

func testDeadLettersThatStreamsReject(s suite) {
	s.c.CreateTopic("picky.compacted", 1, 3, "cleanup.policy", "compact")
	s.c.CreateTopic("picky.small", 1, 3, "max.message.bytes", "2000")
	ch := s.channel()
	s.must(ch.ExchangeDeclare("picky.dlx", "fanout", true, false, false, false, nil))
	s.must(s.declare("picky.dead"))
	for _, queue := range []string{"picky.compacted", "picky.small", "picky.dead"} {
		s.must(ch.QueueBind(queue, "", "picky.dlx", false, nil))
	}
	s.must(s.declare("picky", queueType, "quorum", deadLetterExchange, "picky.dlx", "x-dead-letter-routing-key", "",
		"x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish", "x-message-ttl", 0))
	s.send("", "picky", strings.Repeat("a", 3000))
	s.awaitReady("picky.dead", 1)
	conn := s.connection()
	s.c.Eventually("the dead letter has left its source", func() error {
		attempt, err := conn.Channel() // a refusal closes the channel
		s.must(err)
		_, err = attempt.QueueDelete("picky", false, true, false)
		return err
	})
	s.awaitReady("picky.dead", 1)
}

func testForgedKeys(s suite) {
	ch := s.channel()
	s.must(ch.ExchangeDeclare("keyed.dlx", "direct", true, false, false, false, nil))
	s.must(s.declare("keyed", deadLetterExchange, "keyed.dlx"))
	s.must(s.declare("unkeyed", deadLetterExchange, ""))
	s.must(s.declare("keyed.failed"))
	s.must(ch.QueueBind("keyed.failed", "keyed.failed", "keyed.dlx", false, nil))
	s.must(ch.QueueBind("keyed.failed", "other", "amq.direct", false, nil))
	s.must(ch.QueueBind("keyed", "other", "amq.direct", false, nil))
	s.must(ch.QueueBind("unkeyed", "", "amq.fanout", false, nil))
	for _, forged := range []struct{ exchange, key, source, deathExchange, cc string }{
		{"", "keyed.failed", "keyed", "", "none"},                      // the key does not lead into the source
		{"", "keyed.failed", "keyed", "amq.direct", "other"},           // only CC leads into the source
		{"amq.direct", "other", "keyed", "amq.direct", "keyed.failed"}, // only CC leads out of the source
		{"", "keyed.failed", "unkeyed", "amq.fanout", "none"},          // the default exchange leads anywhere
	} {
		death := table("queue", forged.source, "exchange", forged.deathExchange)
		s.send(forged.exchange, forged.key, "forged", "x-death", []any{death}, "CC", []any{forged.cc})
		s.redrive("keyed.failed", client.RedriveOptions{}, 0, "claims to come from")
		s.redrive("keyed.failed", client.RedriveOptions{Allowed: []string{forged.source}}, 1, "")
	}

	s.ok(ch.QueuePurge("keyed", false))
	s.must(ch.QueueBind("keyed", "real", "amq.direct", false, nil))
	s.must(ch.QueueBind("keyed.failed", "real", "keyed.dlx", false, nil))
	s.send("amq.direct", "real", "real")
	s.reject("keyed")
	s.awaitReady("keyed.failed", 1)
	s.redrive("keyed.failed", client.RedriveOptions{}, 1, "")
	s.consume("keyed", 1).expect("real")
}

func testRedriveToHiddenTopic(s suite) {
	s.c.CreateTopic("hidden", 1, 3)
	s.must(s.declare("hidden.failed"))
	s.send("", "hidden.failed", "a", "x-death", []any{table("queue", "gone")})
	ch := s.channel()
	s.ok(ch.QueueDeclare("hidden", false, false, false, false, nil))
	s.redrive("hidden.failed", client.RedriveOptions{To: "hidden"}, 0, "not stored in that topic")
	s.ok(ch.QueueDelete("hidden", false, false, false))
	s.redrive("hidden.failed", client.RedriveOptions{To: "hidden"}, 1, "")
	s.consume("hidden", 1, offset, "first").expect("a")
}
