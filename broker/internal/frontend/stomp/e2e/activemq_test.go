package e2e

import (
	"fmt"
	"io"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func (c cluster) channel() *amqp091.Channel {
	conn, err := amqp091.Dial(c.brokers.AMQPURL(1))
	must(c.T, err)
	c.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(c.T, err)
	return ch
}

// dueAtFullQueue checks that a queue at its length limit neither loses a scheduled message nor delays later ones.
func dueAtFullQueue(c cluster) {
	ch := c.channel()
	_, err := ch.QueueDeclare("full", true, false, false, false,
		amqp091.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
	must(c.T, err)
	must(c.T, ch.QueueBind("full", "due", mq.TopicExchange, false, nil))
	p := c.at(1).send("full", "0").subscribe("/topic/due")
	p.send("/topic/due", "AMQ_SCHEDULED_DELAY:500|1").gets("1")
	p.send("/topic/due", "AMQ_SCHEDULED_DELAY:500|2").gets("2")
	c.at(2).subscribe("full").gets("0", "1", "2")
}

// sendToFullQueue checks that the ERROR for a message that is not stored names the receipt that the client waits for.
func sendToFullQueue(c cluster) {
	_, err := c.channel().QueueDeclare("bounded", true, false, false, false,
		amqp091.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
	must(c.T, err)
	p := c.at(1).send("bounded", "0")
	p.check(p.ask("SEND|destination:bounded|1"), "command:ERROR", "receipt-id:r")

	p = c.at(2)
	_, err = io.WriteString(p.conn.Socket, "SEND\ndestination:unbounded\nreceipt:1\n\n\x00"+
		"SEND\ndestination:bounded\nreceipt:2\n\n\x00DISCONNECT\nreceipt:3\n\n\x00")
	must(c.T, err)
	p.check(p.read(), "command:RECEIPT", "receipt-id:1")
	p.check(p.read(), "command:ERROR", "receipt-id:2")
}

// wildcardBrowser lists more queues than a connection may have browsers.
func wildcardBrowser(c cluster) {
	p := c.at(1)
	var bodies []string
	for i := range 70 {
		name := fmt.Sprintf("browsed.%02d", i)
		p.send(name+"|auto-delete:true", name)
		bodies = append(bodies, name)
	}
	p.subscribe("browsed.*|browser:true").gets(bodies...)
	p.next("browser:end")
}

func TestLevel10(t *testing.T) {
	t.Parallel()
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("stomp-addr", "127.0.0.1:0"))
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.ExtendedSelectors - 1}
	}})}
	for _, to := range []string{"q", "q|browser:true", "/topic/t", "/topic/t|activemq.subscriptionName:n"} {
		for _, text := range []string{"/* comment */ a = 1", "a + 'b' = 'ab'", "a > 1 = TRUE"} {
			c.at(1).refused("SUBSCRIBE|id:s|selector:"+text+"|destination:"+to+"|", "feature level 11")
		}
		c.at(1).subscribe(to + "|selector:JMSReplyTo IS NULL")
	}
	// A refused selector does not replace a durable subscription.
	const durable = "/topic/kept|activemq.subscriptionName:n"
	c.at(1, "client-id:c").subscribe(durable).do("DISCONNECT|")
	c.at(1).send("/topic/kept", "1")
	c.at(1, "client-id:c").refused("SUBSCRIBE|id:s|selector:a > 1 = TRUE|destination:"+durable+"|", "feature level 11")
	c.at(1, "client-id:c").subscribe(durable).gets("1")
}

func TestLevel9(t *testing.T) {
	t.Parallel()
	c := cluster{t, brokertest.Start(t, brokertest.Options{Brokers: 1, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("stomp-addr", "127.0.0.1:0"))
		cfg.Seams.Levels = feature.Range{Oldest: feature.Oldest, Newest: feature.JMSScheduler - 1}
	}})}
	for _, to := range []string{"q", "q|browser:true", "/topic/t"} {
		for _, name := range []string{"JMSDestination", "JMSReplyTo"} {
			c.at(1).refused("SUBSCRIBE|id:s|selector:a = 1 OR "+name+" IS NULL|destination:"+to+"|", "feature level")
		}
		c.at(1).subscribe(to + "|selector:a = 'JMSReplyTo'")
	}
}
