package amqpstreams

import (
	"fmt"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
)

// redrive checks the number of moved messages, and a part of the error if one is expected.
func (s suite) redrive(queue string, o client.RedriveOptions, moved int, failure string) {
	s.Helper()
	c, err := client.New([]string{s.c.Broker(2).Addr("grpc")})
	s.must(err)
	defer c.Close()
	n, err := c.Queue(queue).RedriveWith(s.Context(), o)
	if n != moved || (err == nil) != (failure == "") || err != nil && !strings.Contains(err.Error(), failure) {
		s.Fatalf("moved %d, %v; want %d, %q", n, err, moved, failure)
	}
}

func (s suite) awaitReady(queue string, want int) {
	s.Helper()
	ch := s.channel()
	s.c.Eventually("the messages of "+queue, func() error {
		q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		if err == nil && q.Messages != want {
			return fmt.Errorf("%d, want %d", q.Messages, want)
		}
		return err
	})
}

func testRedrive(s suite) {
	ch := s.channel()
	s.must(s.declare("mails", "x-dead-letter-exchange", "amq.direct", "x-dead-letter-routing-key", "failed",
		"x-max-priority", 5))
	for queue, key := range map[string]string{"mails": "mail", "mails.copy": "mail", "mails.failed": "failed"} {
		if queue != "mails" {
			s.must(s.declare(queue))
		}
		s.must(ch.QueueBind(queue, key, "amq.direct", false, nil))
	}
	for _, body := range []string{"a", "b", "c", "d"} {
		s.must(ch.Publish("amq.direct", "mail", false, false, amqp.Publishing{Body: []byte(body), Expiration: "0",
			CorrelationId: body, Priority: 3, Headers: table("n", int32(7))}))
	}
	s.awaitReady("mails.failed", 4)

	at := func(offsets ...int64) (list []client.MessagePosition) {
		for _, offset := range offsets {
			list = append(list, client.MessagePosition{Offset: offset})
		}
		return list
	}
	s.redrive("mails.failed", client.RedriveOptions{Messages: at(2, 9)}, 0, "no message at 0@9")
	s.redrive("mails.failed", client.RedriveOptions{Messages: at(2)}, 1, "")
	s.redrive("mails.failed", client.RedriveOptions{Messages: at(1), To: "missing"}, 0, "does not exist")
	s.c.CreateTopic("mails.archive", 2, 3)
	s.redrive("mails.failed", client.RedriveOptions{Messages: at(1), To: "mails.archive"}, 1, "")
	s.consume("mails.archive", 1, offset, "first").expect("b")
	s.redrive("mails.failed", client.RedriveOptions{}, 2, "")

	d := s.consume("mails", 1).expect("c", "a", "d")
	if d.Exchange != "amq.direct" || d.RoutingKey != "mail" || d.CorrelationId != "d" || d.Priority != 3 ||
		d.Expiration != "" || len(d.Headers) != 1 || d.Headers["n"] != int32(7) {
		s.Errorf("got %+v", d)
	}
	s.awaitReady("mails.failed", 0)
	s.awaitReady("mails.copy", 0) // its own messages have expired, and the redrive has added none
}

func testForgedDeadLetters(s suite) {
	s.must(s.declare("payments", "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "payments.failed"))
	s.must(s.declare("open.failed"))
	s.send("", "open.failed", "forged", "x-death", []any{table("queue", "payments")}, "CC", []any{"open.failed"})
	s.redrive("open.failed", client.RedriveOptions{}, 0, `claims to come from "payments"`)
	s.redrive("open.failed", client.RedriveOptions{Allowed: []string{"payments"}}, 1, "")
	s.awaitReady("open.failed", 0)
	s.awaitReady("payments", 1)
}

func testRedriveForSubscription(s suite) {
	s.c.CreateTopic("sales", 1, 3)
	s.must(s.declare("billing.failed"))
	s.must(s.declare("billing", "x-source-topic", "sales", "x-dead-letter-exchange", "",
		"x-dead-letter-routing-key", "billing.failed"))
	s.c.Produce("sales", 0, "a")
	s.must(await(s, s.consume("billing", 1).deliveries).Reject(false))
	s.awaitReady("billing.failed", 1)
	native := &kgo.Record{Topic: "billing.failed", Value: []byte("b"), Headers: []kgo.RecordHeader{
		{Key: "flotilla-dead-queue", Value: []byte("sales")}, {Key: "flotilla-dead-subscription", Value: []byte("billing")},
	}}
	s.must(s.kafka().ProduceSync(s.Context(), native).FirstErr())
	for at := range int64(2) {
		s.redrive("billing.failed", client.RedriveOptions{Allowed: []string{"sales", "billing"},
			Messages: []client.MessagePosition{{Offset: at}}}, 0, "--to")
	}
	s.redrive("billing.failed", client.RedriveOptions{To: "sales"}, 2, "")
	s.consume("sales", 5, offset, "first").expect("a", "a", "b")
}

func testRedriveForJMS(s suite) {
	ctx, cancel := s.c.Context()
	defer cancel()
	session := s.session()
	sender, err := session.NewSender(ctx, "orders", nil)
	s.must(err)
	r, err := session.NewReceiver(ctx, "orders", nil)
	s.must(err)
	s.must(sender.Send(ctx, &amqp10.Message{Value: "a", ApplicationProperties: map[string]any{"n": int16(7)}}, nil))
	m, err := r.Receive(ctx, nil)
	s.must(err)
	s.must(r.RejectMessage(ctx, m, nil))
	s.awaitReady("ActiveMQ.DLQ", 1)
	s.redrive("ActiveMQ.DLQ", client.RedriveOptions{}, 1, "")
	m, err = r.Receive(ctx, nil)
	if err != nil || m.Value != "a" || m.ApplicationProperties["n"] != int16(7) {
		s.Errorf("got %+v, %v", m, err)
	}
}
