package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// commitWork runs transacted sessions. One kind only sends, one moves messages, and one only acknowledges.
type commitWork struct {
	history commitHistory
	serial  atomic.Int64
	sent    chan struct{} // closed when the sender has ended
	stop    context.CancelFunc
}

var commitQueues = []string{inputQueue, leftQueue, rightQueue}

// commitFaults kills each broker in turn, and so the clients' brokers, the queues' leaders and the coordinators.
func commitFaults() Plan {
	p := scenario("transacted-sessions", fast,
		Step{At: 100 * milli, Fault: "echo", For: 2 * second, Amount: 60},
		Step{At: 1000 * milli, Fault: "kill", Victim: "1", For: 200 * milli},
		Step{At: 2500 * milli, Fault: "kill", Victim: "2", For: 200 * milli},
		Step{At: 4000 * milli, Fault: "kill", Victim: "3", For: 200 * milli},
		Step{At: 5500 * milli, Fault: "isolate-peers", Victim: "queue:" + inputQueue, For: 2 * second},
		Step{At: 9 * second, Fault: "power-all", For: 100 * milli})
	p.Commits, p.Pace, p.Absent = true, 30*milli, allWork
	p.MustCheck = []string{"committed sessions"}
	return p
}

func (r *run) startCommits() error {
	if !r.plan.Commits {
		return nil
	}
	for _, queue := range commitQueues {
		if err := r.eventually(servedWithin, func(ctx context.Context) error {
			_, err := r.consumers.on(r.running()).DeclareQueue(ctx,
				mq.DeclareQueue{QueueDefinition: mq.QueueDefinition{Name: inDefaultVHost(queue), Durable: true}})
			return err
		}); err != nil {
			return err
		}
	}
	ctx, stop := context.WithCancel(r.work.ctx)
	w, rng := &r.commits, rand.New(rand.NewPCG(r.plan.Seed, 0x7478))
	w.stop, w.sent = stop, make(chan struct{})
	sender := connection{r: r, rng: fork(rng)}
	r.work.wg.Go(func() {
		defer close(w.sent)
		r.consumers.reconnect(r.faulting, sender, w.send)
	})
	for _, queue := range append([]string{inputQueue, inputQueue}, commitQueues...) {
		consumer := connection{r: r, queue: inDefaultVHost(queue), rng: fork(rng)}
		r.work.wg.Go(func() { r.consumers.reconnect(ctx, consumer, w.consume) })
	}
	return nil
}

// commit runs a transaction and records its outcome. Now and then the client gives up in the middle.
func (w *commitWork) commit(c *connection, tx localCommit, from mq.Settler) error {
	tx.id = w.serial.Add(1)
	req := mq.Commit{Transaction: new(mq.Transaction)}
	for _, p := range tx.sends {
		m := &mq.Message{RoutingKey: p.queue, Body: fmt.Append(nil, p.id, tx.id)}
		n, err := c.broker.Publish(c.ctx, mq.Publish{VHost: mq.DefaultVHost, Message: m, Transaction: req.Transaction})
		if n != 1 {
			return errors.Join(errors.New("the message was not routed"), err)
		}
	}
	for _, s := range tx.acks {
		req.Acks = append(req.Acks, mq.Acks{Settler: from, Tokens: []mq.Token{s.token}})
	}
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	if c.rng.IntN(15) == 0 {
		defer time.AfterFunc(time.Duration(c.rng.Int64N(int64(10*milli))), cancel).Stop()
	}
	if _, tx.err = c.broker.(mq.Committing).CommitMessages(ctx, req); tx.err == nil {
		c.r.checked("committed sessions", 1)
	} else {
		c.r.checked("failed commits", 1)
	}
	w.history.note(func() { w.history.commits = append(w.history.commits, tx) })
	return tx.err
}

func (w *commitWork) send(c *connection) {
	for n := 0; n < 50 && sleep(c.ctx, 20*milli) == nil; n++ {
		var tx localCommit
		for range 1 + c.rng.IntN(3) {
			tx.sends = append(tx.sends, parcel{inputQueue, w.serial.Add(1)})
		}
		_ = w.commit(c, tx, nil) // the history has the outcome
	}
}

// transacted is the receiver of a transacted session.
type transacted struct {
	*connection
	history *commitHistory
	held    chan sighting
}

func (t transacted) Deliver(from mq.Consumer, deliveries []mq.Delivery) {
	for _, d := range deliveries {
		s := sighting{parcel: parcel{queue: t.queue.Name}, token: d.Token}
		if _, err := fmt.Sscan(string(d.Message.Body), &s.id, &s.sentBy); err != nil {
			t.r.problem("%s delivered %q, which nobody published", t.queue.Name, d.Message.Body)
		}
		t.history.note(func() { t.history.seen = append(t.history.seen, s) })
		select {
		case t.held <- s:
		default: // revoked locks do not count against the prefetch limit
			t.close()
		}
		from.Written(d.Size)
	}
}

func (w *commitWork) consume(c *connection) {
	t := transacted{c, &w.history, make(chan sighting, 2*consumerPrefetch)}
	consumer, err := c.broker.Consume(c.ctx, mq.Consume{Queue: c.queue, Receiver: t,
		ConsumerInfo: mq.ConsumerInfo{Owner: c.owner, Prefetch: consumerPrefetch}})
	for err == nil {
		var tx localCommit
		for len(tx.acks) == 0 || len(t.held) > 0 {
			select {
			case s := <-t.held:
				if tx.acks = append(tx.acks, s); s.queue == inputQueue {
					tx.sends = append(tx.sends, parcel{leftQueue, s.id}, parcel{rightQueue, s.id})
				}
			case <-c.ctx.Done():
				return
			}
		}
		if err = w.commit(c, tx, consumer); err != nil && !errors.Is(err, mq.ErrOutcomeUnknown) {
			err = w.commit(c, tx, consumer) // the session still holds the deliveries
		}
	}
}

// endCommits waits until the queues are empty, which shows that all transactions have ended, and checks the history.
func (r *run) endCommits() error {
	if !r.plan.Commits {
		return nil
	}
	defer r.commits.stop()
	<-r.commits.sent
	return r.eventually(readWithin, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), servedWithin)
		defer cancel()
		for _, queue := range commitQueues {
			s, err := r.consumers.on(r.running()).QueueStatuses(ctx, mq.Scope{VHost: mq.DefaultVHost, Queue: queue})
			if err != nil || len(s) != 1 || s[0].Down || s[0].Ready+s[0].Unacknowledged > 0 {
				return errors.Join(fmt.Errorf("%s is not empty: %+v", queue, s), err)
			}
		}
		return r.commits.history.check()
	})
}
