package migrate_test

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
)

// stomp connects with a client ID, which may be empty. expect reads a frame that must have a command.
func (s *session) stomp(clientID string) (send func(format string, args ...any), expect func(string) stomp.Frame) {
	socket := try(net.Dial("tcp", s.at.later("stomp"))).must(s)
	s.Cleanup(func() { _ = socket.Close() })
	deadline, _ := s.ctx.Deadline()
	ok(s, socket.SetDeadline(deadline))
	c := try(stomp.Connect(socket, "", "", clientID)).must(s)
	send = func(format string, args ...any) { ok(s, c.Send(fmt.Sprintf(format, args...))) }
	return send, func(command string) stomp.Frame { return try(c.Expect(command)).must(s) }
}

const subscribeDurably = "SUBSCRIBE\nid:1\ndestination:/topic/%s\nactivemq.subscriptionName:s\n%s\n"

// writeDurable leaves a durable subscription to a JMS topic, with one message.
func writeDurable(s *session, name string) {
	send, expect := s.stomp(name)
	send(subscribeDurably, name, "receipt:1\n")
	expect("RECEIPT")
	send("UNSUBSCRIBE\nid:1\n\n")
	send("SEND\ndestination:/topic/%s\npersistent:true\n\nkept", name)
	send("DISCONNECT\nreceipt:1\n\n")
	expect("RECEIPT")
}

func checkDurable(s *session, name string) {
	send, expect := s.stomp(name)
	send(subscribeDurably, name, "")
	expect("MESSAGE")
}

const sendInNineYears = "SEND\ndestination:/topic/%s\nAMQ_SCHEDULED_DELAY:283824000000\nreceipt:1\n\nfor %[1]s"

// writeScheduledTopic leaves a scheduled message to a JMS topic, and a durable subscription that will get it.
func writeScheduledTopic(s *session, name string) {
	send, expect := s.stomp(name)
	send(subscribeDurably, name, "receipt:1\n")
	expect("RECEIPT")
	send(sendInNineYears, name)
	expect("RECEIPT")
	send("DISCONNECT\nreceipt:1\n\n")
	expect("RECEIPT")
}

// checkScheduledTopic schedules another message, whose delivery needs the stored definition of the scheduler's queue.
// The stored message has then either arrived first, or still waits.
func checkScheduledTopic(s *session, name string) {
	const scheduler = "jms.scheduled-messages"
	send, expect := s.stomp(name)
	send(subscribeDurably, name, "")
	send("SEND\ndestination:/topic/%s\nAMQ_SCHEDULED_DELAY:50\n\nsoon", name)
	if expect("MESSAGE").Body == "for "+name {
		return
	}
	equal(s, "messages wait", try(s.client.Queue(scheduler).Count(s.ctx)).must(s).Waiting > 0, true)
	equal(s, "the message is stored", slices.Contains(valuesOf(s.read(scheduler, 0, false)), "for "+name), true)
}

// writeTransacted commits over STOMP: an acknowledgement alone, and one with a send.
func writeTransacted(s *session, name string) {
	ch := s.channel("/")
	ch.declare(name, nil)
	for _, body := range []string{"one phase", "two phases", "kept"} {
		ch.publish("", name, withBody(body))
	}
	send, expect := s.stomp("")
	send("SUBSCRIBE\nid:1\nack:client-individual\ndestination:/queue/%s\n\n", name)
	messages := []stomp.Frame{expect("MESSAGE"), expect("MESSAGE"), expect("MESSAGE")}
	for tx, m := range messages[:2] {
		send("BEGIN\ntransaction:%d\n\n", tx)
		send("ACK\ntransaction:%d\nid:%s\n\n", tx, m.Header("ack"))
		if tx == 1 {
			send("SEND\ntransaction:%d\ndestination:/queue/%s-out\n\nmoved", tx, name)
		}
		send("COMMIT\ntransaction:%d\nreceipt:1\n\n", tx)
		expect("RECEIPT")
	}
	send("DISCONNECT\nreceipt:1\n\n")
	expect("RECEIPT")
}

func checkTransacted(s *session, name string) {
	ch := s.channel("/")
	equal(s, "first unacknowledged message", string(ch.get(name, true).Body), "kept")
	equal(s, "committed message", string(ch.get(name+"-out", true).Body), "moved")
}

func TestTransactedSessionsAfterCrash(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 1, AMQP: true, Tune: func(cfg *broker.Config) {
		ok(t, cfg.SetOption("stomp-addr", "127.0.0.1:0"))
	}})
	s := connectTo(t, c)
	writeTransacted(s, "transacted")
	c.Crash(1)
	c.Restart(1)
	c.AwaitReady(1)
	checkTransacted(connectTo(t, c), "transacted")
}
