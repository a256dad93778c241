package amqp

import (
	"testing"
	"testing/synctest"
	"time"
)

// The replies of a service must arrive while its requests fill the limit of their own consumer.
func TestPrefetchIsPerConsumerForEveryClient(t *testing.T) {
	for _, product := range []string{"any", "py-amqp"} {
		simulate(t, func(f *fixture) {
			c := f.connect(product, 0)
			for _, queue := range []string{"requests", "replies"} {
				c.send(qosFrame(3, false), consumeFrame(queue, queue))
				c.expect(basicQosOK, basicConsumeOK, basicDeliver, basicDeliver, basicDeliver)
			}
			time.Sleep(2 * adjustAfter)
			if n := f.prefetch.Load(); n != 0 {
				t.Errorf("%s: the limit %d of a new consumer was applied to a running one", product, n)
			}
		})
	}
}

func TestPrefetchOfRunningConsumers(t *testing.T) {
	simulate(t, func(f *fixture) {
		c := f.connect("py-amqp", 0)
		c.send(qosFrame(3, false), consumeFrame("q", "a"))
		c.expect(basicQosOK, basicConsumeOK, basicDeliver, basicDeliver, basicDeliver)
		for _, step := range []struct {
			count uint16
			wait  time.Duration
			want  int64
		}{{5, 0, 0}, {6, adjustAfter, 6}, {9, 0, 9}, {4, 0, 4}, {0, 0, 0}, {1, 0, 3}} {
			c.send(qosFrame(step.count, false))
			c.expect(basicQosOK)
			time.Sleep(step.wait)
			synctest.Wait()
			if got := f.prefetch.Load(); got != step.want {
				t.Errorf("after basic.qos %d the limit is %d, want %d", step.count, got, step.want)
			}
		}
	})
}

func TestRaisedPrefetchLeavesEarlierConsumers(t *testing.T) {
	simulate(t, func(f *fixture) {
		c := f.connect("any", 0)
		c.send(qosFrame(3, false), consumeFrame("q", "a"))
		c.expect(basicQosOK, basicConsumeOK, basicDeliver, basicDeliver, basicDeliver)
		c.send(qosFrame(9, false))
		c.expect(basicQosOK)
		time.Sleep(2 * adjustAfter)
		if n := f.prefetch.Load(); n != 0 {
			t.Errorf("the running consumer got the limit %d", n)
		}
	})
}
