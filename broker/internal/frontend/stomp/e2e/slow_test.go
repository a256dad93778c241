package e2e

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// Subscribers of three protocols stop reading. The publisher and the subscriber that reads must notice nothing.
func TestSlowSubscribersSufferAlone(t *testing.T) {
	t.Parallel()
	c := cluster{t, brokertest.Start(t, brokertest.Options{AMQP: true, Tune: func(cfg *broker.Config) {
		must(t, cfg.SetOption("stomp-addr", "127.0.0.1:0"))
		cfg.Memory.LimitBytes = 256 << 20
	}})}
	stalled := []*peer{c.at(1).subscribe("/topic/ticks"), c.at(2).subscribe("/exchange/amq.topic/ticks|ack:client")}
	url := "amqp://" + c.brokers.Broker(1).Addr("amqp")
	link := linkWithoutCredit(t, url, "topic://ticks")
	bindUnreadQueue(t, url, "ticks")

	publisher, reader := c.at(1), c.at(1).subscribe("/topic/ticks")
	body := strings.Repeat("x", 100<<10)
	begun := time.Now()
	for range 300 {
		publisher.send("/topic/ticks", body)
		reader.gets(body)
	}

	// The full queue must refuse a dead letter, whose source can then keep it.
	publisher.write("SEND|destination:/topic/ticks|x-death:1|receipt:r|" + body + body)
	publisher.check(publisher.read(), "command:ERROR")

	if time.Since(begun) > server.StallTimeout*3/4 {
		stalled = nil // On a starved machine, the broker may have closed them before they can read the reason.
	}
	for _, p := range stalled {
		r := p.read()
		for r["command"] == "MESSAGE" {
			r = p.read()
		}
		if !strings.Contains(r["body"], "too slow") {
			t.Errorf("a stalled STOMP subscriber got %q", r)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), brokertest.Patience)
	defer cancel()
	if _, err := link.Receive(ctx, nil); err == nil || !strings.Contains(err.Error(), "too slow") {
		t.Errorf("the stalled AMQP 1.0 subscriber got %v", err)
	}
}

func linkWithoutCredit(t *testing.T, url, address string) *amqp.Receiver {
	conn, err := amqp.Dial(t.Context(), url, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	session, err := conn.NewSession(t.Context(), nil)
	must(t, err)
	link, err := session.NewReceiver(t.Context(), address, &amqp.ReceiverOptions{Credit: -1})
	must(t, err)
	return link
}

func bindUnreadQueue(t *testing.T, url, key string) {
	conn, err := amqp091.Dial(url)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	q, err := ch.QueueDeclare("", false, false, true, false, nil)
	must(t, err)
	must(t, ch.QueueBind(q.Name, key, "amq.topic", false, nil))
}
