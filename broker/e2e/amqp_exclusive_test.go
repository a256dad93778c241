package e2e

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
)

// exclusiveTurns has workers that compete to be the exclusive consumer of a queue whose messages are numbered from 0.
type exclusiveTurns struct {
	queue    string
	turns    int64
	next     atomic.Int64 // the message that the next turn must get first
	failed   atomic.Bool
	closeAll bool // a turn ends with the close of the connection, and not only of the channel
}

// work takes turns at one broker. Each turn acknowledges one message, and leaves the prefetched ones.
func (e *exclusiveTurns) work(url string) error {
	conn, err := amqp.Dial(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	for e.next.Load() < e.turns && !e.failed.Load() {
		ch, err := conn.Channel()
		if err == nil {
			err = ch.Qos(3, 0, false)
		}
		if err != nil {
			return err
		}
		deliveries, err := ch.Consume(e.queue, "", false, true, false, false, nil)
		if refusal, ok := errors.AsType[*amqp.Error](err); ok && refusal.Code == amqp.AccessRefused {
			continue
		}
		if err != nil {
			return err
		}
		d := <-deliveries
		want := e.next.Add(1) - 1
		if string(d.Body) != strconv.FormatInt(want, 10) {
			return fmt.Errorf("a turn began with message %q instead of %d", d.Body, want)
		}
		err = d.Ack(false)
		if err != nil || e.closeAll {
			return err
		}
		if err := ch.Close(); err != nil {
			return err
		}
	}
	return nil
}

func TestAMQPExclusiveConsumersTakeOverInOrder(t *testing.T) {
	t.Parallel()
	const turns = 100
	c := brokertest.Start(t, brokertest.Options{AMQP: true})
	for queue, closeAll := range map[string]bool{"channel": false, "connection": true} {
		p := dialConfirming(t, c, 1)
		_, err := p.QueueDeclare(queue, true, false, false, false, nil)
		p.ok(err)
		for n := range turns + 10 {
			p.send(queue, "+", strconv.Itoa(n))
		}
		e := &exclusiveTurns{queue: queue, turns: turns, closeAll: closeAll}
		var workers sync.WaitGroup
		for worker := range api.BrokerID(6) {
			workers.Go(func() {
				for e.next.Load() < turns && !e.failed.Load() {
					if err := e.work(c.AMQPURL(worker%3 + 1)); err != nil {
						t.Errorf("with closes of the %s: %v", queue, err)
						e.failed.Store(true)
					}
				}
			})
		}
		workers.Wait()
	}
}

// The closing channel also consumes a queue whose only replica is down, so the close itself does not end.
func TestAMQPExclusiveSuccessorWaitsForNoOtherQueue(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Options{AMQP: true})
	c.CreateTopic("down", 1, 1, "queue", "true")
	victim := c.Leader("down", 0)
	owner, successor := dialConfirming(t, c, victim%3+1), dialConfirming(t, c, victim%3+1)
	_, err := owner.QueueDeclare("healthy", false, false, false, false, nil)
	owner.ok(err)
	owner.send("healthy", "+++", "0", "1", "2")
	owner.expect("healthy", "0") // a get, which the channel also holds
	owner.ok(owner.Qos(1, 0, false))
	_, err = owner.Consume("down", "", false, false, false, false, nil)
	owner.ok(err)
	held, err := owner.Consume("healthy", "", false, true, false, false, nil)
	owner.ok(err)
	<-held
	c.Crash(victim)
	var closed atomic.Bool
	go func() {
		_ = owner.Close() // fails when the broker gives up, or when the test ends
		closed.Store(true)
	}()
	var deliveries <-chan amqp.Delivery
	c.Eventually("the successor is admitted", func() error {
		ch, err := successor.conn.Channel()
		if err == nil {
			deliveries, err = ch.Consume("healthy", "", false, true, false, false, nil)
		}
		return err
	})
	first, second := <-deliveries, <-deliveries
	if string(first.Body) != "0" || string(second.Body) != "1" {
		t.Errorf("the successor began with the messages %q and %q", first.Body, second.Body)
	}
	if closed.Load() {
		t.Error("the successor has waited for the other queue")
	}
}
