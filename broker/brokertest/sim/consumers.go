package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// The queues of registered consumers.
const (
	sharedQueue    = "consumers-shared"
	singleQueue    = "consumers-single"
	exclusiveQueue = "consumers-exclusive"
	// These have three partitions. The second is a subscription to the plain topic sourceTopic.
	partitionedQueue  = "consumers-partitioned"
	subscriptionQueue = "consumers-subscription"
	sourceTopic       = "consumers-source"

	consumerPrefetch = 8
)

// consumerWork publishes to durable queues and consumes from them, as the connections of a front end do.
type consumerWork struct {
	r           *run
	ledgers     map[string]*ledger
	connections atomic.Int64
	publishers  sync.WaitGroup
	stop        context.CancelFunc
	brokers     sync.Map // from *broker.Broker to its mq.Operations
}

func (w *consumerWork) started(b *broker.Broker, ops mq.Operations) { w.brokers.Store(b, ops) }

func (w *consumerWork) on(b *broker.Broker) mq.Operations {
	ops, _ := w.brokers.Load(b)
	return ops.(mq.Operations)
}

// connection is a client connection. Its context ends when its broker dies or disconnects it.
type connection struct {
	ctx    context.Context
	id     int
	broker mq.Operations
	owner  mq.Owner
	queue  mq.Name
	ledger *ledger
	rng    *rand.Rand
	close  context.CancelFunc
	inbox  chan *receipt
	r      *run

	excluded int         // a class of selectiveQueue
	credit   *linkCredit // nil on other queues
}

// consumerFaults breaks links, changes leaders, and isolates a broker until its lease expires.
func consumerFaults() Plan {
	p := scenario("registered-consumers", fast,
		Step{At: 100 * milli, Fault: "echo", For: 3 * second, Amount: 60},
		Step{At: 300 * milli, Fault: "reset", Victim: "queue:" + sharedQueue},
		Step{At: 600 * milli, Fault: "restart", Victim: "queue:" + singleQueue, For: 200 * milli},
		Step{At: 1800 * milli, Fault: "kill", Victim: "queue:" + exclusiveQueue, For: 300 * milli},
		Step{At: 2300 * milli, Fault: "reset", Victim: "queue:" + sourceTopic},
		Step{At: 2700 * milli, Fault: "restart", Victim: "queue:" + selectiveQueue, For: 200 * milli},
		Step{At: 3500 * milli, Fault: "freeze", Victim: "queue:" + singleQueue, For: 900 * milli},
		Step{At: 5000 * milli, Fault: "isolate-peers", Victim: "queue:" + sharedQueue, For: 6 * second},
		Step{At: 12 * second, Fault: "power-all", For: 100 * milli})
	p.Consumers, p.Pace, p.Absent = true, 30*milli, allWork
	p.MustCheck = []string{"confirmed messages", "flushed acknowledgements", "drains"}
	return p
}

func (r *run) startConsumers() error {
	if !r.plan.Consumers {
		return nil
	}
	ctx, stop := context.WithCancel(r.work.ctx)
	w := &r.consumers
	w.r, w.ledgers, w.stop = r, map[string]*ledger{}, stop
	rng := rand.New(rand.NewPCG(r.plan.Seed, 0x6d71))
	if err := w.createPartitioned(); err != nil {
		return err
	}
	queues := []string{sharedQueue, singleQueue, exclusiveQueue, selectiveQueue, partitionedQueue, subscriptionQueue}
	for _, queue := range queues {
		name, l := mq.Name{VHost: mq.DefaultVHost, Name: queue}, &ledger{single: queue != sharedQueue}
		arguments := mq.Table{"x-single-active-consumer": queue == singleQueue}
		if queue == selectiveQueue {
			l, arguments = &ledger{grouped: true}, mq.Table{"x-max-priority": int32(classes)}
		}
		if queue == sharedQueue {
			arguments = mq.Table{"x-queue-type": "quorum", "x-delivery-limit": int32(-1)}
		}
		if queue == subscriptionQueue {
			l, arguments = &ledger{}, mq.Table{"x-source-topic": sourceTopic}
		}
		w.ledgers[queue] = l
		if err := r.eventually(servedWithin, func(ctx context.Context) error {
			_, err := w.on(r.running()).DeclareQueue(ctx, mq.DeclareQueue{QueueDefinition: mq.QueueDefinition{
				Name: name, Durable: true, Arguments: arguments,
			}})
			return err
		}); err != nil {
			return err
		}
		publisher := connection{r: r, queue: name, ledger: l, rng: fork(rng)}
		w.publishers.Add(1)
		r.work.wg.Go(func() {
			defer w.publishers.Done()
			w.reconnect(r.faulting, publisher, (*connection).publish)
		})
		for class := range classes {
			consumer := connection{r: r, excluded: class, queue: name, ledger: l, rng: fork(rng)}
			r.work.wg.Go(func() { w.reconnect(ctx, consumer, (*connection).consume) })
		}
	}
	return nil
}

func (w *consumerWork) createPartitioned() error {
	for _, topic := range []string{partitionedQueue, sourceTopic} {
		req := api.CreateTopicRequest{Name: topic, Partitions: 3, ReplicationFactor: 3,
			Settings: map[string]string{"queue": fmt.Sprint(topic == partitionedQueue)}}
		err := w.r.eventually(servedWithin, func(ctx context.Context) error {
			_, err := w.r.running().CreateTopic(ctx, req)
			if api.CodeOf(err) == api.CodeTopicAlreadyExists {
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// reconnect runs a client on one random broker after the other.
func (w *consumerWork) reconnect(ctx context.Context, template connection, client func(*connection)) {
	for sleep(ctx, 100*milli) == nil && template.r.work.ctx.Err() == nil {
		c, nodes := template, template.r.c.Members()
		n := nodes[c.rng.IntN(len(nodes))]
		b := n.serving()
		if b == nil {
			continue
		}
		c.broker, c.id = w.on(b), int(w.connections.Add(1))
		c.ctx, c.close = context.WithCancel(ctx)
		c.r.work.wg.Go(func() {
			for sleep(c.ctx, 50*milli) == nil {
				if n.Up() != b {
					c.close()
				}
			}
		})
		opened, err := c.broker.OpenConnection(c.ctx, mq.ConnectionRequest{
			VHost: mq.DefaultVHost, Describe: func() mq.ConnectionInfo { return mq.ConnectionInfo{} },
			Disconnect: c.Cancelled,
		})
		if err == nil {
			c.owner = opened.Owner()
			client(&c)
			opened.Close()
		}
		c.close()
	}
}

// changeTTL adds to the TTL history of the queue. No message lives long enough to expire.
func (c *connection) changeTTL() {
	ttl := time.Duration(24+c.id) * time.Hour
	// The change may fail during a fault, which leaves the earlier TTL.
	_, _ = c.broker.AlterPolicy(c.ctx, mq.AlterPolicy{Policy: mq.Policy{
		Name: c.queue, Pattern: "^" + c.queue.Name + "$", Definition: mq.Table{"message-ttl": ttl.Milliseconds()},
	}})
}

func (c *connection) publish() {
	if c.queue.Name == selectiveQueue {
		c.changeTTL()
	}
	for n := 1; n <= 200 && sleep(c.ctx, time.Duration(c.rng.IntN(3))*15*milli) == nil; n++ {
		m := &mq.Message{RoutingKey: c.queue.Name, Body: fmt.Append(nil, c.id, n)}
		if c.ledger.grouped {
			posting{c.id, n}.classify(m)
		}
		if c.queue.Name == subscriptionQueue {
			m.RoutingKey = sourceTopic
		}
		if c.queue.Name == partitionedQueue || c.queue.Name == subscriptionQueue {
			m.Headers = mq.Table{"x-record-key": int32(n % 7)}
		}
		req := mq.Publish{VHost: c.queue.VHost, Message: m, Publisher: c, Sequence: uint64(n)}
		if _, err := c.broker.Publish(c.ctx, req); err != nil {
			return
		}
	}
}

func (c *connection) Stored(sequence uint64, err error) {
	if err == nil {
		c.ledger.note(func(int) { c.ledger.confirmed = append(c.ledger.confirmed, posting{c.id, int(sequence)}) })
		c.r.checked("confirmed messages", 1)
	}
}

func (c *connection) Blocked(string) {}

func (c *connection) Cancelled(string) { c.close() }

func (c *connection) Deliver(from mq.Consumer, deliveries []mq.Delivery) {
	for _, d := range deliveries {
		got := &receipt{consumer: c.id, token: d.Token, count: d.Count}
		if _, err := fmt.Sscan(string(d.Message.Body), &got.publisher, &got.number); err != nil {
			c.r.problem("%s delivered %q, which nobody published", c.queue.Name, d.Message.Body)
		}
		if c.credit != nil {
			c.checkSelected(got)
		}
		c.ledger.note(func(tick int) { got.from, c.ledger.receipts = tick, append(c.ledger.receipts, got) })
		select {
		case c.inbox <- got:
		default:
			c.r.problem("%s exceeded the prefetch limit of consumer %d", c.queue.Name, c.id)
		}
		from.Written(d.Size)
	}
}

// consume settles some messages, and then disconnects with those that it still holds.
func (c *connection) consume() {
	c.inbox = make(chan *receipt, consumerPrefetch)
	info := mq.ConsumerInfo{Owner: c.owner, Prefetch: consumerPrefetch}
	info.Exclusive = c.queue.Name == exclusiveQueue || c.queue.Name == partitionedQueue
	if c.ledger.grouped {
		c.selects(&info)
	}
	consumer, err := c.broker.Consume(c.ctx, mq.Consume{Queue: c.queue, Receiver: c, ConsumerInfo: info})
	if err != nil {
		return
	}
	var unflushed []*receipt
	for range c.rng.IntN(300) {
		if info.Pull {
			c.pull(consumer)
		}
		var got *receipt
		select {
		case got = <-c.inbox:
		case <-c.ctx.Done():
		}
		if sleep(c.ctx, time.Duration(c.rng.IntN(20))*milli) != nil || got == nil {
			return
		}
		verb := mq.Nack
		if c.rng.IntN(20) > 0 {
			verb, unflushed = mq.Ack, append(unflushed, got)
		}
		c.ledger.note(func(tick int) { got.to, got.acked = tick, verb == mq.Ack })
		if consumer.Settle(verb, got.token); c.rng.IntN(4) > 0 {
			continue
		}
		if consumer.Flush(c.ctx) != nil {
			return
		}
		for _, got := range unflushed {
			c.ledger.note(func(int) { got.flushed = true })
		}
		c.r.checked("flushed acknowledgements", len(unflushed))
		unflushed = nil
	}
}

// endConsumers waits until the queues are empty, which shows that the locks of lost connections have returned. Then no
// consumer may stay registered.
func (r *run) endConsumers() error {
	w := &r.consumers
	if !r.plan.Consumers {
		return nil
	}
	w.publishers.Wait()
	err := w.await(func(s mq.QueueStatus, l *ledger) error {
		if s.Ready > 0 || s.Unacknowledged > 0 {
			return fmt.Errorf("%d ready, %d locked, consumers %+v", s.Ready, s.Unacknowledged, s.Consumers)
		}
		return l.check()
	})
	w.stop()
	return errors.Join(err, w.await(func(s mq.QueueStatus, _ *ledger) error {
		if len(s.Consumers) > 0 {
			return fmt.Errorf("closed connections still have the consumers %+v", s.Consumers)
		}
		return nil
	}))
}

func (w *consumerWork) await(check func(mq.QueueStatus, *ledger) error) error {
	return w.r.eventually(readWithin, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), servedWithin)
		defer cancel()
		for queue, l := range w.ledgers {
			statuses, err := w.on(w.r.running()).QueueStatuses(ctx, mq.Scope{VHost: mq.DefaultVHost, Queue: queue})
			if err != nil || len(statuses) != 1 || statuses[0].Down {
				return errors.Join(fmt.Errorf("%s has no status", queue), err)
			}
			if err := check(statuses[0], l); err != nil {
				return fmt.Errorf("%s: %w", queue, err)
			}
		}
		return nil
	})
}
