package amqpmirror

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
)

func TestAcknowledgementThatASwitchoverDropsIsNotConfirmed(t *testing.T) {
	east, west := start(t), start(t)
	east.queue("jobs", nil, "")
	east.publish("", "jobs", "job", true)
	worker := east.session()
	east.must(worker.Send("SUBSCRIBE\nid:s\ndestination:/queue/jobs\nack:client-individual\n\n"))
	job, err := worker.Receive()
	east.must(err)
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
	east.must(worker.Send("ACK\nid:" + job.Header("ack") + "\nreceipt:r\n\n"))
	west.holdFinal.Store(false)
	west.must(<-done)

	west.expect("jobs", "job")
	if _, err := worker.Expect("ERROR"); err != nil {
		t.Errorf("the message was delivered again, and the answer to its acknowledgement: %v", err)
	}
}

// AMQP 1.0 ignores the error for a subscription that has other consumers, so no other refusal may look like it.
func TestUnsubscribingAtAMirrorNamesTheReason(t *testing.T) {
	east, west := start(t), start(t)
	east.subscribe()
	west.follow(east, linkName, ".*")
	west.awaitRounds()
	answer, err := west.session().Ask("UNSUBSCRIBE\nid:s\nactivemq.subscriptionName:red\n\n")
	west.must(err)
	if answer.Command != "ERROR" || !strings.Contains(answer.Body, "belongs to mirror") {
		t.Errorf("got %q", answer)
	}
}
