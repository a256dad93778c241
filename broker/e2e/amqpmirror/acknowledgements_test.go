package amqpmirror

import (
	"bufio"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
)

// session is a STOMP connection that is used one frame at a time.
type session struct {
	*site
	conn net.Conn
	in   *bufio.Reader
}

func (s *site) session() session {
	conn, err := net.Dial("tcp", s.b.Addr("stomp"))
	s.must(err)
	s.Cleanup(func() { conn.Close() })
	s.must(conn.SetDeadline(time.Now().Add(brokertest.Patience)))
	x := session{s, conn, bufio.NewReader(conn)}
	x.write("CONNECT\naccept-version:1.2\nclient-id:app\n")
	x.read()
	return x
}

func (x session) write(head string) { x.ok(io.WriteString(x.conn, head+"\n\x00")) }

func (x session) read() string {
	frame, err := x.in.ReadString(0)
	x.must(err)
	return strings.Trim(frame, "\n\x00")
}

func TestAcknowledgementThatASwitchoverDropsIsNotConfirmed(t *testing.T) {
	east, west := start(t), start(t)
	east.queue("jobs", nil, "")
	east.publish("", "jobs", "job", true)
	worker := east.session()
	worker.write("SUBSCRIBE\nid:s\ndestination:/queue/jobs\nack:client-individual\n")
	id := regexp.MustCompile(`\nack:(.*)`).FindStringSubmatch(worker.read())[1]
	west.follow(east, linkName, ".*")
	west.awaitRounds()

	west.holdFinal.Store(true)
	done := make(chan error, 1)
	go func() { done <- west.switchOver() }()
	east.until("the demotion", func() bool {
		for _, h := range inspect.Of(east.b).Route.Replicas().All() {
			if r := h.Open(); r != nil && h.TP.Topic == "jobs" {
				return r.ReadOnly()
			}
		}
		return false
	})
	worker.write("ACK\nid:" + id + "\nreceipt:r\n")
	west.holdFinal.Store(false)
	west.must(<-done)

	west.expect("jobs", "job")
	if answer := worker.read(); !strings.HasPrefix(answer, "ERROR") {
		t.Errorf("the message was delivered again, and its acknowledgement got %q", answer)
	}
}

// AMQP 1.0 ignores the error for a subscription that has other consumers, so no other refusal may look like it.
func TestUnsubscribingAtAMirrorNamesTheReason(t *testing.T) {
	east, west := start(t), start(t)
	east.subscribe()
	west.follow(east, linkName, ".*")
	west.awaitRounds()
	x := west.session()
	x.write("UNSUBSCRIBE\nid:s\nactivemq.subscriptionName:red\nreceipt:r\n")
	if answer := x.read(); !strings.HasPrefix(answer, "ERROR") || !strings.Contains(answer, "belongs to mirror") {
		t.Errorf("got %q", answer)
	}
}
