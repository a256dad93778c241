package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func init() { register("amqp", amqpRetries) }

const amqpExchange, amqpAudit, amqpWork, amqpWait = "invoices", "invoices-audit", "invoices-work", "invoices-wait"

// amqpRetries publishes with confirms to a topic exchange with two queues. One must get the messages in order. The
// consumers of the other reject each message twice, into a queue from which it expires back.
func amqpRetries(ctx context.Context, w *workload) error {
	sender := &amqpClient{w: w}
	err := eventually(ctx, func(ctx context.Context) error {
		err := sender.do(ctx, declareInvoices)
		w.note(err)
		return err
	})
	if err != nil {
		return err
	}
	for _, name := range []string{amqpAudit, amqpWork, amqpWait} {
		w.atEnd(empty(w.client.Queue(name)))
	}
	l := w.ledger()
	w.send(125*time.Millisecond, func(int) error {
		return attempt(w.ctx, func(ctx context.Context) error {
			return sender.do(ctx, func(ch *amqp.Channel) error { return publishInvoices(ch, l, sender.session) })
		})
	})
	audited, retried := l.reader("audited"), l.reader("retried")
	first := l.replay("first deliveries", inOrder, storedOnce)
	consumeAMQP(w, amqpAudit, func(d amqp.Delivery) error {
		if !d.Redelivered { // later messages may pass those of a lost connection
			first.received(string(d.Body), rand.Text(), time.Now())
		}
		audited.received(string(d.Body), "", time.Now())
		return d.Ack(false)
	})
	for range 2 {
		consumeAMQP(w, amqpWork, func(d amqp.Delivery) error {
			switch rounds := deathCount(d, amqpWork); {
			case rounds > 2 || rounds != deathCount(d, amqpWait):
				w.violation("message %s has the history %v", d.Body, d.Headers["x-death"])
			case rounds < 2:
				return d.Reject(false)
			}
			retried.received(string(d.Body), "", time.Now())
			return d.Ack(false)
		})
	}
	return nil
}

func declareInvoices(ch *amqp.Channel) error {
	for name, arguments := range map[string]amqp.Table{
		amqpAudit: nil,
		amqpWork:  {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": amqpWait},
		amqpWait:  {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": amqpWork, "x-message-ttl": 200},
	} {
		if _, err := ch.QueueDeclare(name, true, false, false, false, arguments); err != nil {
			return err
		}
	}
	return errors.Join(ch.ExchangeDeclare(amqpExchange, "topic", true, false, false, false, nil),
		ch.QueueBind(amqpAudit, "#", amqpExchange, false, nil), ch.QueueBind(amqpWork, "invoice.*", amqpExchange, false, nil))
}

// publishInvoices has several messages in flight. Their order is promised within a session.
func publishInvoices(ch *amqp.Channel, l *ledger, session string) (err error) {
	confirms := map[*amqp.DeferredConfirmation]func(){}
	for range 3 {
		body, acknowledged := l.next(session, 0)
		confirm, err := ch.PublishWithDeferredConfirm(amqpExchange, "invoice.new", false, false,
			amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent})
		if err != nil {
			return err
		}
		confirms[confirm] = acknowledged
	}
	for confirm, acknowledged := range confirms {
		if confirm.Wait() {
			acknowledged()
		} else {
			err = errors.New("a message was not confirmed")
		}
	}
	return err
}

func deathCount(d amqp.Delivery, queue string) (count int64) {
	history, _ := d.Headers["x-death"].([]any)
	for _, v := range history {
		if death, _ := v.(amqp.Table); death["queue"] == queue {
			count, _ = death["count"].(int64)
		}
	}
	return count
}

// consumeAMQP starts a consumer that reconnects.
func consumeAMQP(w *workload, queue string, handle func(amqp.Delivery) error) {
	c := &amqpClient{w: w}
	w.loop(200*time.Millisecond, func(int) error {
		return c.do(w.ctx, func(ch *amqp.Channel) error {
			deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
			if err != nil {
				return err
			}
			for d := range deliveries {
				if err := handle(d); err != nil {
					return err
				}
			}
			return errors.New("the consumer lost its channel")
		})
	})
}

// amqpClient is a channel through the load balancer, for one goroutine at a time.
type amqpClient struct {
	w       *workload
	ch      *amqp.Channel // nil: not connected
	session string        // differs for each connection
	close   context.CancelFunc
}

// do connects if necessary, and calls f. It closes the connection if f fails or ctx ends first.
func (c *amqpClient) do(ctx context.Context, f func(*amqp.Channel) error) error {
	if c.ch == nil {
		if err := c.connect(); err != nil {
			return err
		}
	}
	defer context.AfterFunc(ctx, c.close)()
	err := f(c.ch)
	if err != nil {
		c.close()
		c.ch = nil
	}
	return err
}

func (c *amqpClient) connect() error {
	conn, err := amqp.DialConfig(fmt.Sprintf("amqps://%s:%s@%s/", appUser, c.w.password, c.w.amqp.Addr()),
		amqp.Config{TLSClientConfig: c.w.serverTLS.Clone(), Dial: amqp.DefaultDial(attemptTimeout)})
	if err != nil {
		// The library reports any connection that is lost during the handshake as a refusal, so drop the error's type.
		return errors.New("connecting: " + err.Error())
	}
	open, cancel := context.WithCancel(c.w.ctx)
	context.AfterFunc(open, func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) })
	ch, err := conn.Channel()
	if err == nil {
		err = errors.Join(ch.Confirm(false), ch.Qos(20, 0, false))
	}
	if err != nil {
		cancel()
		return err
	}
	c.ch, c.session, c.close = ch, rand.Text(), cancel
	return nil
}
