package dispatch_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// others returns the brokers that do not lead a queue.
func others(c *brokertest.Cluster, queue mq.Name) (leader api.BrokerID, rest []api.BrokerID) {
	leader = c.Leader(queue.Topic(), 0)
	return leader, slices.DeleteFunc(c.Running(), func(id api.BrokerID) bool { return id == leader })
}

// The active consumer keeps its role and its locks, and sees each message once and in order.
func TestLeaderChangeIsInvisible(t *testing.T) {
	for name, fault := range map[string]func(*brokertest.Cluster, api.BrokerID){
		"kill": (*brokertest.Cluster).Crash, "stop": (*brokertest.Cluster).Stop,
		"drain": func(c *brokertest.Cluster, id api.BrokerID) {
			c.Add(4)
			c.Eventually("the queue has moved", func() error {
				_, err := c.Broker(4).Decommission(c.T.Context(), id, false)
				if slices.Contains(c.ReplicasOf("q", 0), id) {
					return errors.Join(errors.New("the broker still has a replica"), err)
				}
				return nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, q := start(t, 3), named("q")
			connect(t, c, 1).declare(mq.QueueDefinition{Name: q, Durable: true, Arguments: singleActive})
			leader, rest := others(c, q)
			a, b := connect(t, c, rest[0]), connect(t, c, rest[1])
			active, standby := a.consume(q, mq.ConsumerInfo{Prefetch: 3}), b.consume(q, mq.ConsumerInfo{Priority: 9})
			b.publish(q, 1, 7)
			held := active.expect(1, 1, 2, 3)
			active.Settle(mq.Ack, held[0])
			fault(c, leader)
			active.Settle(mq.Ack, held[1])
			active.expect(0, 4, 5)
			active.Settle(mq.Ack, held[2])
			must(t, active.Flush(t.Context()))
			active.expect(0, 6)
			a.wantCounts(q, 1, 3, 2)
			a.Close()
			standby.expect(0, 4, 5, 6, 7)
		})
	}
}

func TestLostBrokerReleasesItsConsumers(t *testing.T) {
	for _, leads := range []bool{false, true} {
		t.Run(fmt.Sprint("leads-", leads), func(t *testing.T) {
			t.Parallel()
			c, q := start(t, 3), named("q")
			connect(t, c, 1).declare(mq.QueueDefinition{Name: q, Durable: true, Arguments: singleActive})
			victim, rest := others(c, q)
			if !leads {
				victim = rest[1]
			}
			lost, live := connect(t, c, victim), connect(t, c, rest[0])
			temporary := []mq.Name{named("volatile"), named("a"), named("b"), named("c")} // each broker leads one
			for i, name := range temporary {
				live.declare(mq.QueueDefinition{Name: name, Durable: i > 0, AutoDelete: true})
				lost.consume(name, mq.ConsumerInfo{})
			}
			lost.declare(mq.QueueDefinition{Name: named("dies")})
			orphan := live.consume(named("dies"), mq.ConsumerInfo{})
			live.publish(q, 1, 4)
			lost.consume(q, mq.ConsumerInfo{Prefetch: 2}).expect(1, 1, 2)
			standby := live.consume(q, mq.ConsumerInfo{})

			c.Crash(victim)
			standby.expect(2, 1, 2)
			standby.expect(1, 3, 4)
			for _, name := range temporary {
				live.awaitDeleted(name)
			}
			next(t, orphan.cancelled)
		})
	}
}

func TestUntouchedQueueExpiresAfterRestart(t *testing.T) {
	t.Parallel()
	c, q := start(t, 1), named("q")
	a := connect(t, c, 1)
	a.declare(mq.QueueDefinition{Name: q, Durable: true, Arguments: mq.Table{"x-expires": int32(1000)}})
	a.consume(q, mq.ConsumerInfo{})
	c.Crash(1)
	restarted := time.Now()
	c.Restart(1)
	c.Eventually("the queue's topic is deleted", func() error {
		for _, topic := range c.Broker(1).Metadata(nil).Topics {
			if topic.Name == q.Topic() {
				return errors.New("it exists")
			}
		}
		return nil
	})
	if idle := time.Since(restarted); idle < time.Second {
		t.Errorf("the queue expired after %s", idle)
	}
}
