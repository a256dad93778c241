package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// The target takes one message at a time, so most dead letters are still in their queue when it is to be deleted.
func TestAMQPDeadLettersOutliveTheirQueue(t *testing.T) {
	t.Parallel()
	c := startTopology(t)
	for _, q := range []string{"auto-delete", "expires", "delete"} {
		p, other := dialConfirming(t, c.Cluster, 1), dialConfirming(t, c.Cluster, 2)
		c.ok(p.QueueDeclare(q+"-dead", true, false, false, false,
			amqp.Table{"x-max-length": 1, "x-overflow": "reject-publish"}))
		arguments := amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": q + "-dead"}
		c.ok(p.QueueDeclare(q, true, q == "auto-delete", false, false, arguments))
		deliveries, err := p.Consume(q, q, false, false, false, false, nil)
		c.ok(err)
		if q == "expires" {
			c.ok(c.at(1).AlterPolicy(t.Context(), mq.AlterPolicy{Policy: mq.Policy{
				Name: mq.Name{VHost: "/", Name: q}, Pattern: "^expires$", Definition: mq.Table{"expires": int64(1)},
			}}))
		}
		bodies := strings.Fields("a b c d")
		p.send(q, "++++", bodies...)
		for range bodies {
			<-deliveries
		}
		c.ok(p.Nack(0, true, false))
		if q == "delete" {
			c.ok(p.QueueDelete(q, false, false, true))
		} else {
			c.ok(p.Cancel(q, true))
		}
		other.expect(q+"-dead", bodies...)
		c.Eventually("the queue is deleted", func() error {
			if c.hasTopic(q) {
				return fmt.Errorf("%s exists", q)
			}
			return nil
		})
	}
}

// The dead letters have the names a, b, c and so on, and are rejected at once.
func TestAMQPDeadLettersWaitInOrder(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true})
	for q, test := range map[string]struct {
		limit string
		value int
		sizes []int
		want  string
	}{
		"several-batches": {"x-max-length", 2, slices.Repeat([]int{100 << 10}, 16), "a b c d e f g h i j k l m n o p"},
		"smaller-ones":    {"x-max-length-bytes", 10_000, []int{6000, 6000, 1000, 1000}, "a b c d"},
		"one-never-fits":  {"x-max-length-bytes", 500_000, []int{600_000, 1000, 1000}, "b c"},
	} {
		p, other := dialConfirming(t, c, 1), dialConfirming(t, c, 1)
		for name, arguments := range map[string]amqp.Table{
			q:           {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": q + "-dead"},
			q + "-dead": {test.limit: test.value, "x-overflow": "reject-publish"},
		} {
			_, err := p.QueueDeclare(name, true, false, false, false, arguments)
			p.ok(err)
		}
		deliveries, err := p.Consume(q, "", false, false, false, false, nil)
		p.ok(err)
		for i, size := range test.sizes {
			p.send(q, "+", string(rune('a'+i))+strings.Repeat(" ", size-1))
			<-deliveries
		}
		p.ok(p.Nack(0, true, false))
		other.expect(q+"-dead", strings.Fields(test.want)...)
	}
}

func TestAMQPRequeueDoesNotExpireTheNextMessage(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true})
	leaving, p := dialConfirming(t, c, 1), dialConfirming(t, c, 1)
	p.declare("q", amqp.Table{"x-delivery-limit": 0})
	p.send("q", "+", "a")
	leaving.expect("q", "a")
	deliveries, err := p.Consume("q", "", true, false, false, false, nil)
	p.ok(err)
	p.ok(leaving.Close())
	p.expectDead("q", "delivery_limit", "a")
	p.start("q", amqp.Publishing{Expiration: "0"})
	select {
	case <-deliveries:
	case <-time.After(time.Minute):
		t.Fatal("the message expired although a consumer was waiting")
	}
}

func TestDeletedJMSDeadLetterQueueReturns(t *testing.T) {
	t.Parallel()
	c := startTopology(t)
	p := dialConfirming(t, c.Cluster, 1)
	c.ok(p.QueueDeclare("orders", true, false, false, false, amqp.Table{mq.DropTransientArgument: true,
		"x-dead-letter-exchange": "", "x-dead-letter-routing-key": mq.JMSDeadLetterQueue}))
	for _, body := range []string{"first", "second"} {
		p.send("orders", "+", body)
		c.ok(p.expect("orders", body).Reject(false))
		c.Eventually("the dead-letter queue exists", func() error { return c.has(1, 2, 0) })
		p.expect(mq.JMSDeadLetterQueue, body)
		c.Eventually("the source has released the dead letter", func() error {
			list, err := c.at(1).QueueStatuses(t.Context(), mq.Scope{Queue: "orders"})
			if err == nil && list[0].Dead > 0 {
				return fmt.Errorf("it has %d", list[0].Dead)
			}
			return err
		})
		c.ok(p.QueueDelete(mq.JMSDeadLetterQueue, false, false, false))
	}
}
