package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The publishing workload sends through every broker without waiting for confirms. A fanout exchange copies each
// message to the first three queues.
const (
	allQueue     = "mq-all"     // keeps everything
	newestQueue  = "mq-newest"  // drops its head into droppedQueue
	workQueue    = "mq-work"    // its consumers reject into waitQueue, until a message has been round retryRounds times
	droppedQueue = "mq-dropped" // keeps everything
	waitQueue    = "mq-wait"    // expires into workQueue
	cappedQueue  = "mq-capped"  // rejects messages at its limit
	loopQueue    = "mq-loop"    // expires into itself, which is a cycle without a rejection

	fanout                   = "amq.fanout"
	lengthLimit, retryRounds = 20, 2
)

var publishedQueues = map[string]mq.Table{
	allQueue: nil, droppedQueue: nil,
	newestQueue: {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": droppedQueue,
		"x-max-length": int64(lengthLimit)},
	workQueue:   {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": waitQueue},
	waitQueue:   {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": workQueue, "x-message-ttl": int64(100)},
	cappedQueue: {"x-overflow": "reject-publish", "x-max-length": int64(lengthLimit)},
	loopQueue:   {"x-dead-letter-exchange": "", "x-message-ttl": int64(100)},
}

// publishing is the state of the workload.
type publishing struct {
	publishModel
	draining, stop atomic.Bool
	senders        sync.WaitGroup
}

func withPublishing(p Plan) Plan {
	p.Publishing, p.Jobs, p.Pace, p.Absent = true, false, 30*milli, allWork
	p.MustCheck = []string{"confirms", "retry cycles", "dropped heads", "rejected publishes"}
	return p
}

func inDefaultVHost(name string) mq.Name { return mq.Name{VHost: mq.DefaultVHost, Name: name} }

// throughAny repeats f with a serving broker until it succeeds.
func (r *run) throughAny(f func(context.Context, *broker.Broker) error) error {
	return r.eventually(groupWithin, func(ctx context.Context) error {
		for _, n := range r.c.Members() {
			if b := n.serving(); b != nil {
				return f(ctx, b)
			}
		}
		return errors.New("no broker is ready")
	})
}

func (r *run) startPublishing() error {
	if !r.plan.Publishing {
		return nil
	}
	err := r.throughAny(func(ctx context.Context, b *broker.Broker) (all error) {
		for name, arguments := range publishedQueues {
			_, err := r.consumers.on(b).DeclareQueue(ctx, mq.DeclareQueue{
				QueueDefinition: mq.QueueDefinition{Name: inDefaultVHost(name), Durable: true, Arguments: arguments}})
			all = errors.Join(all, err)
		}
		for _, name := range []string{allQueue, newestQueue, workQueue} {
			_, err := r.consumers.on(b).AlterBinding(ctx,
				mq.AlterBinding{Binding: mq.Binding{VHost: mq.DefaultVHost, Source: fanout, Destination: name}})
			all = errors.Join(all, err)
		}
		return all
	})
	if err != nil {
		return err
	}
	for _, n := range r.c.Members() {
		r.publishing.senders.Add(1)
		r.work.wg.Go(func() {
			defer r.publishing.senders.Done()
			r.publishThrough(n)
		})
		r.work.wg.Go(func() {
			for !r.publishing.stop.Load() && r.work.idle(50*milli) == nil {
				r.retryThrough(n)
			}
		})
	}
	return nil
}

func (r *run) publishThrough(n *Node) {
	p := &r.publishing
	for round := 0; !p.draining.Load() && r.work.idle(100*milli) == nil; round++ {
		b := n.serving()
		if b == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(r.work.ctx, time.Second)
		send := func(exchange, key string, padding int) {
			id := p.add(b, key)
			m := &mq.Message{Exchange: exchange, RoutingKey: key, Body: fmt.Append(nil, id, strings.Repeat(" ", padding))}
			queues, err := r.consumers.on(b).Publish(ctx,
				mq.Publish{VHost: mq.DefaultVHost, Message: m, Publisher: p, Sequence: id})
			if err != nil {
				p.Stored(id, err)
			} else if queues == 0 {
				r.problem("broker %d found no route for %q", n.ID, key)
			}
		}
		send(fanout, fanout, 0)
		send(fanout, fanout, 0)
		if send("", []string{cappedQueue, loopQueue}[round%2], 0); round%16 == 0 {
			for range 3 { // batches of this size do not wait for each other
				_ = r.work.idle(milli / 10)
				send("", allQueue, 130<<10)
			}
		}
		cancel()
	}
}

// retrier consumes from workQueue.
type retrier struct {
	r    *run
	lost atomic.Bool
}

func (c *retrier) Cancelled(string) { c.lost.Store(true) }

func (c *retrier) Deliver(from mq.Consumer, deliveries []mq.Delivery) {
	for _, d := range deliveries {
		verb, err := c.r.publishing.delivered(d.Message)
		if err != nil {
			c.r.problem("%s: %v", workQueue, err)
		}
		from.Written(d.Size)
		from.Settle(verb, d.Token)
	}
}

// retryThrough runs a retrier until its connection is lost.
func (r *run) retryThrough(n *Node) {
	b, c := n.serving(), &retrier{r: r}
	if b == nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.work.ctx, 2*time.Second)
	defer cancel()
	conn, err := r.consumers.on(b).OpenConnection(ctx, mq.ConnectionRequest{
		VHost: mq.DefaultVHost, Disconnect: c.Cancelled,
		Describe: func() mq.ConnectionInfo { return mq.ConnectionInfo{} }})
	if err != nil {
		return
	}
	defer conn.Close()
	_, err = r.consumers.on(b).Consume(ctx, mq.Consume{Queue: inDefaultVHost(workQueue), Receiver: c,
		ConsumerInfo: mq.ConsumerInfo{Owner: conn.Owner(), Tag: "retrier", Prefetch: 20}})
	for err == nil && !c.lost.Load() && !r.publishing.stop.Load() && n.Up() == b {
		err = r.work.idle(50 * milli)
	}
}

// endPublishing waits until the queues have come to rest, and checks their logs.
func (r *run) endPublishing() error {
	if !r.plan.Publishing {
		return nil
	}
	p := &r.publishing
	defer p.stop.Store(true)
	p.draining.Store(true)
	p.senders.Wait()
	return r.throughAny(func(ctx context.Context, b *broker.Broker) (err error) {
		waiting, err := r.unexpired(ctx, b, waitQueue)
		if err != nil {
			return err
		}
		if err := p.atRest(waiting); err != nil {
			return err
		}
		if _, err := r.unexpired(ctx, b, loopQueue); err != nil {
			return err
		}
		for name, want := range map[string]int{newestQueue: lengthLimit, workQueue: 0} {
			if left, err := r.work.client.Queue(name).Browse(ctx, lengthLimit+1); err != nil || len(left) != want {
				return errors.Join(err, fmt.Errorf("%s has %d messages, want %d", name, len(left), want))
			}
		}
		logs := map[string][]uint64{}
		for name := range publishedQueues {
			if logs[name], err = publishedLog(ctx, b, name, 0); err != nil {
				return err
			}
		}
		if err := p.check(logs, r.checked); err != nil {
			r.problem("%v", err)
		}
		return nil
	})
}

// unexpired requires that a queue with a TTL is empty, unless a clock fault keeps its head from expiring. In that case
// it returns the IDs of the head and of the messages behind it, which expire only when they reach the head.
func (r *run) unexpired(ctx context.Context, b *broker.Broker, queue string) ([]uint64, error) {
	left, err := r.work.client.Queue(queue).Browse(ctx, 1)
	if err != nil || len(left) == 0 {
		return nil, err
	}
	head := left[0]
	if !head.Timestamp.After(time.Now()) && !r.clockWasBehind.Load() {
		return nil, fmt.Errorf("message %d of %s has not expired after %s", head.Offset, queue, time.Since(head.Timestamp))
	}
	r.checked("expiries delayed by a clock", 1)
	return publishedLog(ctx, b, queue, record.Offset(head.Offset))
}

// publishedLog returns the IDs of all messages that a queue has ever stored, from an offset on.
func publishedLog(ctx context.Context, b *broker.Broker, queue string, from record.Offset) (ids []uint64, err error) {
	req := api.FetchAnywhereRequest{TopicPartition: api.TopicPartition{Topic: queue}, Offset: from, MaxBytes: 1 << 20}
	for {
		res, err := b.FetchAnywhere(ctx, req)
		if err != nil || req.Offset >= res.HighWatermark {
			return ids, err
		}
		batches, err := record.Visible(res.Batches, nil)
		for _, batch := range batches {
			err = errors.Join(err, record.Walk(batch, decodeLimit, func(r *record.Record) error {
				if r.Offset < from {
					return nil
				}
				id, err := publishedID(r.Value)
				ids = append(ids, id)
				return err
			}))
		}
		if req.Offset = res.Next; err != nil {
			return nil, err
		}
	}
}

func (r *run) publishedPartitions() (out []client.TopicPartition) {
	if r.plan.Publishing {
		for name := range publishedQueues {
			out = append(out, client.TopicPartition{Topic: name})
		}
	}
	return out
}
