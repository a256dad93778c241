package amqpmirror

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/brokertest/testclient/stomp"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
)

// acknowledgeWhileDemoted has a worker at east acknowledge its jobs one by one during a switchover, which stays before
// its final round. It returns the worker, the number of jobs, and the switchover's result.
func acknowledgeWhileDemoted(ctx context.Context, east, west *site) (*stomp.Conn, int, <-chan error) {
	const jobs = 10
	east.queue("jobs", nil, "")
	worker := east.session()
	east.must(worker.Send("SUBSCRIBE\nid:s\ndestination:/queue/jobs\nack:client-individual\n\n"))
	var ids []string
	for range jobs {
		east.publish("", "jobs", "job", true)
		job, err := worker.Receive()
		east.must(err)
		ids = append(ids, job.Header("ack"))
	}
	west.follow(east, linkName, ".*")
	west.awaitRounds()

	west.holdFinal.Store(true)
	done := make(chan error, 1)
	go func() {
		done <- errorOf(west.b.PromoteMirror(ctx, mirror.PromoteRequest{Name: linkName, Switchover: true}))
	}()
	east.until("the demotion", func() bool {
		for _, h := range inspect.Of(east.b).Route.Replicas().All() {
			if r := h.Open(); r != nil && h.TP.Topic == "jobs" {
				return r.ReadOnly()
			}
		}
		return false
	})
	for _, id := range ids {
		east.must(worker.Send("ACK\nid:" + id + "\nreceipt:r\n\n"))
		time.Sleep(100 * time.Millisecond) // the queue is opened again several times meanwhile
	}
	return worker, jobs, done
}

func TestAcknowledgementsThatASwitchoverDropsAreNotConfirmed(t *testing.T) {
	east, west := start(t), start(t)
	worker, jobs, done := acknowledgeWhileDemoted(t.Context(), east, west)
	west.holdFinal.Store(false)
	west.must(<-done)

	west.expect("jobs", slices.Repeat([]string{"job"}, jobs)...)
	if _, err := worker.Expect("ERROR"); err != nil {
		t.Errorf("the messages were delivered again, and the first answer to their acknowledgements: %v", err)
	}
}

func TestAcknowledgementsOutlastACanceledSwitchover(t *testing.T) {
	east, west := start(t), start(t)
	ctx, giveUp := context.WithCancel(t.Context())
	worker, jobs, done := acknowledgeWhileDemoted(ctx, east, west)
	giveUp()
	<-done
	west.ok(west.b.PromoteMirror(t.Context(), mirror.PromoteRequest{Name: linkName, Cancel: true}))

	for range jobs {
		east.ok(worker.Expect("RECEIPT"))
	}
	east.must(worker.Request("DISCONNECT\n\n"))
	east.publish("", "jobs", "next", true)
	east.expect("jobs", "next")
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
