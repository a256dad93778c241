package console

import (
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

func init() { cases["queues that pass dead letters to each other"] = testRetryLoops }

// Both pairs of queues have the same rules. Only the place of their workers differs.
func testRetryLoops(s suite) {
	ch := traceChannel(s)
	declarePair := func(withTTL, withoutTTL string, ttlMs int32) {
		s.ok(ch.QueueDeclare(withTTL, true, false, false, false,
			amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": withoutTTL, "x-message-ttl": ttlMs}))
		s.ok(ch.QueueDeclare(withoutTTL, true, false, false, false,
			amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": withTTL}))
		s.Cleanup(func() {
			s.ok(ch.QueueDelete(withTTL, false, false, false))
			s.ok(ch.QueueDelete(withoutTTL, false, false, false))
		})
		s.must(ch.Publish("", withTTL, false, false, amqp.Publishing{Body: []byte("job")}))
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
	declarePair("loop-wait", "loop-hourly", 1)
	awaitMessage("loop-hourly")
	declarePair("loop-jobs", "loop-rejected", 3_600_000)
	awaitMessage("loop-jobs")
	job, _, err := ch.Get("loop-jobs", false)
	s.must(err)
	s.must(job.Reject(false))

	var status string
	s.c.Eventually("the dead letter in the status", func() error {
		list, err := s.admin.Concerns(s.Context())
		status = fmt.Sprint(list)
		if !strings.Contains(status, "Dead-letter queue loop-rejected holds 1 message.") {
			return fmt.Errorf("got %s, %v", status, err)
		}
		return nil
	})
	if strings.Contains(status, "loop-hourly") {
		s.Errorf("the work queue of a retry loop is reported: %s", status)
	}
}
