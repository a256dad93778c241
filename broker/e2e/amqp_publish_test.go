package e2e

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// confirming is a channel in confirm mode.
type confirming struct {
	*amqp.Channel
	t    testing.TB
	conn *amqp.Connection
}

func dialConfirming(t testing.TB, c *brokertest.Cluster, id api.BrokerID) *confirming {
	t.Helper()
	p := &confirming{t: t}
	var err error
	p.conn, err = amqp.Dial(c.AMQPURL(id))
	p.ok(err)
	t.Cleanup(func() { _ = p.conn.CloseDeadline(time.Now().Add(time.Second)) })
	p.Channel, err = p.conn.Channel()
	p.ok(err)
	p.ok(p.Confirm(false))
	return p
}

func (p *confirming) ok(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// declare declares a durable queue, and NAME-dead for its dead letters.
func (p *confirming) declare(name string, arguments amqp.Table) {
	p.t.Helper()
	arguments["x-dead-letter-exchange"], arguments["x-dead-letter-routing-key"] = "", name+"-dead"
	_, err := p.QueueDeclare(name, true, false, false, false, arguments)
	p.ok(err)
	_, err = p.QueueDeclare(name+"-dead", true, false, false, false, nil)
	p.ok(err)
}

func (p *confirming) start(queue string, m amqp.Publishing) *amqp.DeferredConfirmation {
	p.t.Helper()
	confirm, err := p.PublishWithDeferredConfirm("", queue, false, false, m)
	p.ok(err)
	return confirm
}

// send publishes all bodies at once. want has a + for each ack and a - for each nack.
func (p *confirming) send(queue, want string, bodies ...string) {
	p.t.Helper()
	var confirms []*amqp.DeferredConfirmation
	for _, body := range bodies {
		confirms = append(confirms, p.start(queue, amqp.Publishing{Body: []byte(body)}))
	}
	for i, confirm := range confirms {
		if confirm.Wait() != (want[i] == '+') {
			p.t.Fatalf("message %d to %s: acked %v", i, queue, confirm.Acked())
		}
	}
}

// expect gets messages with these bodies, apart from padding, and leaves them unacknowledged.
func (p *confirming) expect(queue string, bodies ...string) (last amqp.Delivery) {
	p.t.Helper()
	for end := time.Now().Add(time.Minute); len(bodies) > 0; {
		d, found, err := p.Get(queue, false)
		if p.ok(err); !found && time.Now().Before(end) {
			time.Sleep(5 * time.Millisecond)
			continue
		}
		if string(bytes.TrimSpace(d.Body)) != bodies[0] {
			p.t.Fatalf("%s: got %.20q, want %q", queue, d.Body, bodies[0])
		}
		last, bodies = d, bodies[1:]
	}
	return last
}

func (p *confirming) expectDead(queue, reason string, bodies ...string) {
	p.t.Helper()
	if d := p.expect(queue+"-dead", bodies...); d.Headers["x-last-death-reason"] != reason {
		p.t.Fatalf("headers %v, want the reason %s", d.Headers, reason)
	}
}

func TestAMQPDurableQueueRules(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true})
	run := func(q string, test func(p *confirming, q string)) {
		t.Run(q, func(t *testing.T) { test(dialConfirming(t, c, 1), q) })
	}
	run("drop-head", func(p *confirming, q string) {
		p.declare(q, amqp.Table{"x-max-length": 2})
		p.send(q, "++++", "a", "b", "c", "d")
		p.expect(q, "c", "d")
		p.expectDead(q, "maxlen", "a", "b")
	})
	run("reject-publish-dlx", func(p *confirming, q string) {
		p.declare(q, amqp.Table{"x-max-length-bytes": 4, "x-overflow": q})
		p.send(q, "++-+-", "a", "bb", "cc", "d", "e")
		p.expect(q, "a", "bb", "d")
		p.expectDead(q, "maxlen", "cc", "e")
		p.send(q, "+", "ffff")
	})
	run("full-target", func(p *confirming, q string) {
		p.declare(q, amqp.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
		_, err := p.QueueDeclare("source", true, false, false, false,
			amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": q})
		p.ok(err)
		p.send("source", "+++", "a", "b", "c")
		p.expect(q, "a", "b", "c")
	})
	run("delivery-limit", func(p *confirming, q string) {
		p.declare(q, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 1})
		p.send(q, "++", "a", "b")
		p.ok(p.expect(q, "a").Reject(true))
		p.ok(p.expect(q, "a").Reject(true))
		p.expectDead(q, "delivery_limit", "a")
		p.ok(p.expect(q, "b").Reject(false))
		p.expectDead(q, "rejected", "b")
	})
	run("priorities", func(p *confirming, q string) {
		p.declare(q, amqp.Table{"x-max-priority": 5})
		for _, priority := range []uint8{0, 5, 1, 9} {
			p.start(q, amqp.Publishing{Priority: priority, Body: fmt.Append(nil, priority)}).Wait()
		}
		p.expect(q, "5", "9", "1", "0")
		p.start(q, amqp.Publishing{Expiration: "20", Body: []byte("late")})
		p.expectDead(q, "expired", "late")
	})
	run("purge", func(p *confirming, q string) {
		p.declare(q, amqp.Table{})
		p.send(q, "+++", "a", "b", "c")
		held := p.expect(q, "a")
		if n, err := p.QueuePurge(q, false); n != 2 {
			p.t.Fatal(n, err)
		}
		p.ok(held.Reject(true))
		p.send(q, "+", "d")
		p.expect(q, "a", "d")
	})
	run("sizes", func(p *confirming, q string) {
		p.declare(q, amqp.Table{"x-message-ttl": 0})
		p.send(q, "+", "a"+strings.Repeat(" ", 16<<20-1))
		p.expectDead(q, "expired", "a")
		c.CreateTopic("small", 1, 3, "queue", "true", "max.message.bytes", "2000")
		padding := strings.Repeat(" ", 1200)
		p.send("small", "++-++", "a", "b"+padding, "c"+padding+padding, "d"+padding, "e")
		p.expect("small", "a", "b", "d", "e")
	})
	run("partitions", func(p *confirming, q string) {
		c.CreateTopic(q, 2, 3, "queue", "true")
		p.send(q, "++", "a", "b")
		p.expect(q, "a", "b")
	})
	run("volatile", func(p *confirming, q string) {
		_, err := p.QueueDeclare(q, false, false, true, false, amqp.Table{"x-max-length": 3, "x-overflow": "reject-publish"})
		p.ok(err)
		dialConfirming(p.t, c, 2).send(q, "+++-", "a", "b", "c", "d")
		p.expect(q, "a", "b", "c")
	})
	run("blocked", func(p *confirming, q string) {
		c.CreateTopic(q, 1, 3, "queue", "true", "segment.bytes", "65536", "max.unsettled.bytes", "1048576")
		blocked := p.conn.NotifyBlocked(make(chan amqp.Blocking, 100))
		var confirms []*amqp.DeferredConfirmation
		c.Eventually("the publisher is blocked", func() error {
			if len(blocked) > 0 {
				return nil
			}
			size := 1
			if len(confirms) == 0 || confirms[len(confirms)-1].Acked() {
				size = 300 << 10
			}
			confirms = append(confirms, p.start(q, amqp.Publishing{Body: make([]byte, size)}))
			return fmt.Errorf("%d messages were sent", len(confirms))
		})
		_, err := dialConfirming(p.t, c, 2).Consume(q, "", true, false, false, false, nil)
		p.ok(err)
		if first, second := <-blocked, <-blocked; first.Reason != "low on disk" || second.Active ||
			slices.ContainsFunc(confirms, func(c *amqp.DeferredConfirmation) bool { return !c.Wait() }) {
			p.t.Fatal("a message was nacked, or wrong notices:", first, second)
		}
	})
	run("recreated", func(p *confirming, q string) {
		p.declare(q, amqp.Table{})
		for range 200 {
			p.start(q, amqp.Publishing{Body: make([]byte, 10<<10)})
		}
		_, err := p.QueueDelete(q, false, false, false)
		p.ok(err)
		p.declare(q, amqp.Table{})
		p.send(q, "+", "new")
		p.expect(q, "new")
	})
}

func TestAMQPPublishKeepsOrderOverLeaderCrash(t *testing.T) {
	t.Parallel()
	const q, count = "ordered", 3000
	c := brokertest.Start(t, brokertest.Options{AMQP: true})
	dialConfirming(t, c, 1).declare(q, amqp.Table{})
	leader := c.Leader(q, 0)
	p := dialConfirming(t, c, leader%3+1)
	var confirms []*amqp.DeferredConfirmation
	for n := range count {
		if confirms = append(confirms, p.start(q, amqp.Publishing{Body: fmt.Appendf(nil, "%2000d", n)})); n == count/2 {
			confirms[0].Wait()
			c.Crash(leader)
		}
	}
	if slices.ContainsFunc(confirms, func(c *amqp.DeferredConfirmation) bool { return !c.Wait() }) {
		t.Fatal("a message was nacked")
	}
	records := c.ReadAll(q, 0)
	for n, r := range records {
		if got := string(bytes.TrimSpace(r.Value)); got != fmt.Sprint(n) {
			t.Fatalf("offset %d has message %s", n, got)
		}
	}
	if len(records) != count {
		t.Errorf("%d records, want %d", len(records), count)
	}
}
