package e2e

import (
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	pb "github.com/flotilla-log/flotilla/proto/flotilla/v1"
)

// TestLongPollEndsWithItsQueue waits on the leader and on two other brokers while the queue is recreated.
func TestLongPollEndsWithItsQueue(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{Brokers: 3})
	ctx, cancel := c.Context()
	defer cancel()
	c.CreateTopic("jobs", 1, 3, "queue", "true")
	req := &pb.TakeMessagesRequest{Queue: &pb.QueueRef{Queue: "jobs"}, MaxMessages: 1, WaitMs: 20_000}
	taken := make(chan int, 3)
	for id := range api.BrokerID(3) {
		queues := pb.NewQueuesClient(c.Conn(id + 1))
		go func() {
			resp, _ := queues.Take(ctx, req) // fails unless the new queue exists already
			taken <- len(resp.GetMessages())
		}()
	}
	select {
	case <-taken:
		t.Fatal("a long poll did not wait")
	case <-time.After(300 * time.Millisecond):
	}
	if _, err := pb.NewAdminClient(c.Any()).DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: "jobs"}); err != nil {
		t.Fatal(err)
	}
	c.CreateTopic("jobs", 1, 3, "queue", "true")
	c.Produce("jobs", 0, "new")
	for range 3 {
		if <-taken > 0 {
			t.Fatal("a long poll took a message of the new queue")
		}
	}
	if resp, err := pb.NewQueuesClient(c.Any()).Take(ctx, req); len(resp.GetMessages()) != 1 {
		t.Errorf("the new queue delivered %v, %v", resp, err)
	}
}

// A token is also the receipt handle of SQS and the ack ID of Pub/Sub.
func TestTokenOfAnEarlierQueueSettlesNothing(t *testing.T) {
	t.Parallel()
	c := &topologyCluster{Cluster: brokertest.Start(t, brokertest.Options{Brokers: 1})}
	b, ctx, ref := c.Broker(1), t.Context(), api.QueueRef{Queue: "jobs"}
	lockFirst := func() api.MessageToken {
		c.CreateTopic("jobs", 1, 1, "queue", "true")
		c.Produce("jobs", 0, "job")
		got, err := b.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: ref, Max: 1, Wait: 20 * time.Second})
		c.ok(err)
		return got[0].Token
	}
	earlier := lockFirst()
	c.ok(pb.NewAdminClient(c.Any()).DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: "jobs"}))
	outcomes, err := b.SettleMessages(ctx, ref, []api.Settlement{
		{Token: earlier, Verb: api.SettleAccept}, {Token: lockFirst(), Verb: api.SettleAccept, Strict: true}})
	if err != nil || api.CodeOf(outcomes[0]) != api.CodeLockLost || outcomes[1] != nil {
		t.Fatalf("the earlier and the current token got %v, %v", outcomes, err)
	}
}
