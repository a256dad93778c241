package console

import (
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

func init() {
	cases["dead letters and delayed messages"] = testReasonsOfDeadLetters
	cases["repeated commits"] = testRepeatedCommits
}

// No queue has a worker. Only three queues hold a message that has failed and does not return by itself.
func testReasonsOfDeadLetters(s suite) {
	ch := traceChannel(s)
	declare := func(name, next string, arguments amqp.Table) {
		if next != "" {
			arguments["x-dead-letter-exchange"], arguments["x-dead-letter-routing-key"] = "", next
		}
		s.ok(ch.QueueDeclare(name, true, false, false, false, arguments))
		s.Cleanup(func() { s.ok(ch.QueueDelete(name, false, false, false)) })
	}
	awaitMessage := func(queue string) {
		s.c.Eventually("a message in "+queue, func() error {
			q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
			if q.Messages != 1 {
				return fmt.Errorf("got %+v, %v", q, err)
			}
			return nil
		})
	}
	send := func(queue, expiration string) {
		s.must(ch.Publish("", queue, false, false, amqp.Publishing{Body: []byte("job"), Expiration: expiration}))
	}
	reject := func(queue string) {
		send(queue, "")
		awaitMessage(queue)
		job, _, err := ch.Get(queue, false)
		s.must(err)
		s.must(job.Reject(false))
	}
	const hourMs = int32(3_600_000)

	// A delay queue, whose messages bring their own TTL.
	declare("loop-delayed", "", nil)
	declare("loop-delay", "loop-delayed", amqp.Table{})
	send("loop-delay", "1")
	awaitMessage("loop-delayed")

	// A retry loop, in which one message waits for its next attempt and one for its first.
	declare("loop-work", "loop-wait", amqp.Table{})
	declare("loop-wait", "loop-work", amqp.Table{"x-message-ttl": hourMs})
	reject("loop-work")
	awaitMessage("loop-wait")
	send("loop-work", "")

	// The same rules describe a work queue with a TTL, whose dead-letter queue leads back to it.
	declare("loop-rejected", "loop-jobs", amqp.Table{})
	declare("loop-jobs", "loop-rejected", amqp.Table{"x-message-ttl": hourMs})
	reject("loop-jobs")

	// Applications park a message that has been retried, or publish a failed one without its history.
	parked := map[string]amqp.Table{"loop-republished": nil, "loop-parked": {"x-death": []any{
		amqp.Table{"queue": "loop-wait", "reason": "expired"}, amqp.Table{"queue": "loop-work", "reason": "rejected"}}}}
	for queue, headers := range parked {
		declare(queue, "", nil)
		declare(queue+"-source", queue, amqp.Table{})
		s.must(ch.Publish("", queue, false, false, amqp.Publishing{Headers: headers}))
		awaitMessage(queue)
	}

	var status string
	s.c.Eventually("the dead letter in the status", func() error {
		list, err := s.admin.Concerns(s.Context())
		status = fmt.Sprint(list)
		for _, queue := range []string{"loop-rejected", "loop-parked", "loop-republished"} {
			if !strings.Contains(status, "Dead-letter queue "+queue+" holds 1 message.") {
				return fmt.Errorf("got %s, %v", status, err)
			}
		}
		return nil
	})
	if strings.Count(status, "Dead-letter queue loop-") != 3 || strings.Contains(status, "redrive loop-") {
		s.Errorf("the status reports other queues, or advises a redrive: %s", status)
	}
	s.root().shows("/queue?name=loop-delayed", "Expired in the queue", "!redrive them")
	s.root().shows("/queue?name=loop-rejected", "redrive them")

	var kinds []string
	for queue, kind := range map[string]string{"loop-delayed": "queue", "loop-wait": "queue", "loop-work": "queue",
		"loop-rejected": "dead-letter-queue", "loop-parked": "dead-letter-queue"} {
		kinds = append(kinds, fmt.Sprintf("backlog_messages{kind=%q,reader=%q,topic=%[2]q} 1\n", kind, queue))
	}
	s.root().shows("/metrics", kinds...)

	// A queue that passes dead letters on is a work queue again when its failed messages are gone.
	s.ok(ch.QueuePurge("loop-rejected", false))
	send("loop-rejected", "")
	s.root().shows("/metrics", `backlog_messages{kind="queue",reader="loop-rejected",topic="loop-rejected"} 1`)
}

// The group commits the same offset again and again, while records arrive.
func testRepeatedCommits(s suite) {
	s.c.CreateTopic("repeated", 1, 1)
	s.c.Eventually("the growth of the lag", func() error {
		s.appendBatch("repeated", 0, record.Record{Value: []byte("new")})
		s.must(s.admin.CommitOffsets(s.Context(), "repeater",
			map[client.TopicPartition]client.Commit{{Topic: "repeated"}: {Offset: 0}}))
		d, err := s.b.DescribeGroup(s.Context(), "repeater")
		s.must(err)
		if o := d.Offsets[0]; o.SeenTime == 0 || o.GrowthTime <= o.SeenTime || o.CommitTime <= o.SeenTime {
			return fmt.Errorf("got %+v", o)
		}
		return nil
	})
}
