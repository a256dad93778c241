package amqpstreams

import (
	"fmt"
	"net"
	"strings"
	"time"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
)

func (s suite) session() *amqp10.Session {
	s.Helper()
	conn, err := amqp10.Dial(s.Context(), "amqp://"+s.c.Broker(2).Addr("amqp"),
		&amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
	s.must(err)
	s.Cleanup(func() { _ = conn.Close() })
	session, err := conn.NewSession(s.Context(), nil)
	s.must(err)
	return session
}

func testAMQP10(s suite) {
	ctx, cancel := s.c.Context()
	defer cancel()
	s.c.CreateTopic("ten", 1, 3)
	s.c.Produce("ten", 0, "a", "b")
	session := s.session()
	attach := func(address string, filters ...any) (*amqp10.Receiver, error) {
		o := &amqp10.ReceiverOptions{Credit: -1}
		for name, value := range table(filters...) {
			o.Filters = append(o.Filters, amqp10.NewLinkFilter("rabbitmq:stream-"+name, 0, value))
		}
		return session.NewReceiver(ctx, address, o)
	}
	receive := func(r *amqp10.Receiver, body string, at int64) *amqp10.Message {
		s.Helper()
		s.must(r.IssueCredit(1))
		m, err := r.Receive(ctx, nil)
		s.must(err)
		if m.Value != body || m.Annotations[offset] != at || m.ApplicationProperties[offset] != nil {
			s.Fatalf("got %+v, want %q at %d", m, body, at)
		}
		return m
	}
	if _, err := attach("ten"); err == nil || !strings.Contains(err.Error(), "--as-queue") {
		s.Errorf("a JMS consumer of a plain topic: %v", err)
	}
	first, err := attach("ten", "offset-spec", "first")
	s.must(err)
	next, err := attach("/queues/ten")
	s.must(err)
	red, err := attach("/queues/ten", "offset-spec", time.UnixMilli(1), "filter", "red")
	s.must(err)

	s.must(first.ReleaseMessage(ctx, receive(first, "a", 0)))
	receive(first, "b", 1)
	s.must(first.IssueCredit(5))
	s.must(first.DrainCredit(ctx, nil))

	sender, err := session.NewSender(ctx, "ten", nil)
	s.must(err)
	s.must(sender.Send(ctx,
		&amqp10.Message{Value: "c", Annotations: amqp10.Annotations{"x-stream-filter-value": "red", "x-own": 1}}, nil))
	for _, r := range []*amqp10.Receiver{first, next, red} {
		if m := receive(r, "c", 2); m.Annotations["x-own"] == nil || m.Annotations["x-stream-filter-value"] != "red" {
			s.Errorf("annotations %v", m.Annotations)
		}
	}
}

// stomp sends frames in the notation of stomp.Line, and returns the replies up to the first that contains a text.
func (s suite) stomp(until string, frames ...string) (replies string) {
	s.Helper()
	conn, err := net.Dial("tcp", s.c.Broker(3).Addr("stomp"))
	s.must(err)
	defer conn.Close()
	s.must(conn.SetDeadline(time.Now().Add(brokertest.Patience)))
	c, err := stomp.Connect(conn, "", "", "")
	s.must(err)
	for _, frame := range frames {
		s.must(c.Send(stomp.Line(frame)))
	}
	for !strings.Contains(replies, until) {
		frame, err := c.Next()
		if err != nil {
			s.Fatalf("no %q in %q: %v", until, replies, err)
		}
		replies += fmt.Sprint(frame)
	}
	return replies
}

func testSTOMP(s suite) {
	const subscribe = "SUBSCRIBE|id:1|destination:/queue/simple|"
	s.stomp("RECEIPT", "SEND|destination:/queue/simple|x-queue-type:stream|x-max-age:1D|early",
		"SEND|destination:/queue/simple|receipt:r|late")
	s.awaitSetting("simple", "retention.ms", "86400000")
	got := s.stomp("late", subscribe+"ack:client|x-stream-offset:offset=1|")
	if strings.Contains(got, "early") || !strings.Contains(got, "[x-stream-offset 1]") {
		s.Errorf("got %q", got)
	}
	s.stomp("--as-queue", subscribe+"ack:client|")
	s.stomp("--as-queue", subscribe+"x-stream-offset:first|")

	s.c.CreateTopic("shadowed", 1, 3)
	s.stomp("volatile", "SUBSCRIBE|id:1|destination:/queue/shadowed|auto-delete:true|",
		"SEND|destination:/queue/shadowed|volatile")
}
