package e2e

import (
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// setQueuePolicy gives one queue a policy, or deletes it if the definition is nil.
func (c *topologyCluster) setQueuePolicy(p *confirming, queue string, definition mq.Table) {
	p.t.Helper()
	_, err := c.at(1).AlterPolicy(p.t.Context(), mq.AlterPolicy{Delete: definition == nil, Policy: mq.Policy{
		Name: mq.Name{VHost: "/", Name: queue}, Pattern: "^" + queue + "$", Definition: definition,
	}})
	p.ok(err)
}

func (c *topologyCluster) awaitDeadLetters(p *confirming, queue string, want int64) {
	c.Eventually("dead letters wait in "+queue, func() error {
		list, err := c.at(1).QueueStatuses(p.t.Context(), mq.Scope{VHost: "/", Queue: queue})
		if err == nil && (list[0].Down || list[0].Dead != want) {
			return fmt.Errorf("%+v", list[0])
		}
		return err
	})
}

func (p *confirming) declareOnly(queue string, durable bool, arguments amqp.Table) {
	p.t.Helper()
	_, err := p.QueueDeclare(queue, durable, false, false, false, arguments)
	p.ok(err)
}

func TestAMQPDeadLettersWaitForARoute(t *testing.T) {
	t.Parallel()
	c := startTopology(t)
	p := dialConfirming(t, c.Cluster, 1)
	exchanges := map[string]string{"no-exchange": "later", "no-binding": "amq.direct", "no-queue": "", "deleted": ""}
	p.declareOnly("deleted-dead", true, amqp.Table{"x-max-length": 0, "x-overflow": "reject-publish"})
	for q, exchange := range exchanges {
		p.declareOnly(q, true, amqp.Table{"x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once",
			"x-overflow": "reject-publish", "x-max-length": 3,
			"x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": q + "-dead"})
		p.send(q, "++", "a", "b")
		p.ok(p.expect(q, "a", "b").Nack(true, false))
		c.awaitDeadLetters(p, q, 2)
		if _, err := dialConfirming(t, c.Cluster, 1).QueueDelete(q, false, true, false); err == nil {
			t.Fatalf("%s was deleted as empty", q)
		}
		p.send(q, "+-", "c", "d")
	}
	c.ok(p.QueueDelete("deleted-dead", false, false, false))
	c.Crash(2)
	p.ok(p.ExchangeDeclare("later", "direct", true, false, false, false, nil))
	for q, exchange := range exchanges {
		c.awaitDeadLetters(p, q, 2)
		p.declareOnly(q+"-dead", false, nil)
		if exchange != "" {
			p.ok(p.QueueBind(q+"-dead", q+"-dead", exchange, false, nil))
		}
	}
	for q := range exchanges {
		p.expectDead(q, "rejected", "a", "b")
		c.awaitDeadLetters(p, q, 0)
	}
}

func TestAMQPTTLIsFixedAtEnqueue(t *testing.T) {
	t.Parallel()
	c := startTopology(t)
	p := dialConfirming(t, c.Cluster, 2)
	for _, q := range []string{"durable", "volatile"} {
		p.declareOnly(q+"-dead", false, nil)
		p.declareOnly(q, q == "durable", amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": q + "-dead"})
		p.send(q, "+", "before")
		c.setQueuePolicy(p, q, mq.Table{"message-ttl": int64(3_600_000)})
		p.send(q, "+", "long")
		c.setQueuePolicy(p, q, mq.Table{"message-ttl": int64(0)})
		p.send(q, "+", "short")
		c.setQueuePolicy(p, q, nil)
		p.send(q, "+", "after")
		p.expect(q, "before", "long", "after")
		p.expectDead(q, "expired", "short")
	}
}

func TestAMQPPoisonMessage(t *testing.T) {
	t.Parallel()
	c := startTopology(t)
	p, leaving := dialConfirming(t, c.Cluster, 1), dialConfirming(t, c.Cluster, 2)
	p.declareOnly("default", true, amqp.Table{"x-queue-type": "quorum"})
	p.send("default", "++", "poison", "a")
	for range 21 {
		p.ok(p.expect("default", "poison").Reject(true))
	}
	p.expect("default", "a")
	p.send("default", "+", "b")
	p.expect("default", "b")

	p.declareOnly("unlimited", true, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": -1})
	p.send("unlimited", "+++", "poison", "a", "b")
	leaving.expect("unlimited", "poison")
	p.ok(leaving.Close())
	p.ok(p.expect("unlimited", "poison").Reject(true))
	p.expect("unlimited", "a")
	p.send("unlimited", "+", "c")
	p.expect("unlimited", "b", "poison", "c")
}
