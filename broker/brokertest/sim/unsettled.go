package sim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/history"
)

const (
	unsettledTopic = "unsettled"
	// unsettledPadding is that of each message, so that a segment has about 30.
	unsettledPadding = 2 << 10
	// unsettledSlack is how many accepted messages a replica may keep: the retention and two segments, and a batch more.
	unsettledSlack = 100
)

// unsettled passes messages through a queue with a short retention. Each of two subscriptions leaves some of them
// unsettled until the faults are over, and one often seeks back. Every replica must then have those messages and few
// others, and the subscriptions must deliver them.
type unsettled struct{ *feed }

func (r *run) startUnsettled() error {
	if !r.plan.Unsettled {
		return nil
	}
	w := r.work
	spec := client.TopicSpec{Name: unsettledTopic, Partitions: 1, ReplicationFactor: 3,
		Settings: map[string]string{"queue": "true", "segment.bytes": "65536", "retention.bytes": "65536"}}
	if _, err := w.client.Admin().CreateTopic(w.ctx, spec); err != nil {
		return err
	}
	p, err := w.producer(w.client, client.WithLinger(0))
	if err != nil {
		return err
	}
	r.unsettled = &feed{r: r, topic: unsettledTopic, rng: rand.New(rand.NewPCG(r.plan.Seed, 7)), producer: p,
		subs: []*subscription{{}, {name: "seeker"}}}
	w.wg.Go(unsettled{r.unsettled}.work)
	return nil
}

func (f unsettled) work() {
	defer f.done.Store(true)
	f.retry(f.seekBack) // the subscription begins
	for n := 0; !f.stop.Load() && f.r.work.taper(40*milli, n) == nil; n++ {
		f.send()
		for i := range f.subs {
			_ = f.try(func(ctx context.Context) error { return f.acceptMost(ctx, i) })
		}
		if f.rng.IntN(20) == 0 {
			_ = f.try(f.seekBack)
		}
	}
	f.retry(func(ctx context.Context) error {
		return errors.Join(f.acceptMost(ctx, 0), f.acceptMost(ctx, 1), f.checkFiles())
	})
	if sent := len(f.subs[0].fates); sent > 2*unsettledSlack {
		f.r.checked("messages that passed old ones", sent)
	}
	for i, s := range f.subs {
		f.retry(func(ctx context.Context) error {
			if s.drained() == nil {
				return nil
			}
			return errors.Join(f.accept(ctx, i, func(int) bool { return true }), s.drained())
		})
	}
}

// send sends a few messages together, so that a batch may lose some of its records.
func (f unsettled) send() {
	var messages []*client.Record
	for i := range 1 + f.rng.IntN(6) {
		pad := make([]byte, unsettledPadding)
		for k := range pad { // compression is not to shrink it
			pad[k] = byte(f.rng.Uint32())
		}
		messages = append(messages, &client.Record{Topic: f.topic, Value: fmt.Append(nil, len(f.subs[0].fates)+i),
			Headers: []client.Header{{Key: "pad", Value: pad}}})
	}
	outcome := pending
	if err := f.producer.Produce(f.r.work.ctx, messages...); err != nil {
		outcome = unsent
		f.r.work.note(f.topic, err)
	}
	for _, s := range f.subs {
		s.fates = append(s.fates, slices.Repeat([]fate{outcome}, len(messages))...)
	}
}

func (f unsettled) seekBack(ctx context.Context) error {
	b := oneOf(f.rng, f.r.c.Members()...).serving()
	if b == nil {
		return errors.New("the broker is down")
	}
	ref := api.QueueRef{Queue: f.topic, Subscription: f.subs[1].name}
	return b.SeekQueue(ctx, ref, api.QueuePosition{Kind: api.PositionEarliest})
}

// leftBy reports whether a subscription leaves a message unsettled until the end.
func leftBy(sub, message int) bool { return message%37 == 3+11*sub }

func (f unsettled) acceptMost(ctx context.Context, sub int) error {
	ctx, cancel := context.WithTimeout(ctx, feedWait)
	defer cancel()
	err := f.accept(ctx, sub, func(message int) bool { return !leftBy(sub, message) })
	if errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return err
}

// accept receives messages and accepts some. After a seek, the second subscription may get any message again.
func (f unsettled) accept(ctx context.Context, sub int, accepts func(message int) bool) error {
	s := f.subs[sub]
	messages, err := f.queue(s).Receive(ctx, api.MaxReceive, feedLock)
	messages = slices.DeleteFunc(messages, func(m *client.Message) bool { return !accepts(messageNumber(m.Value)) })
	for i, failed := range f.acceptEach(messages) {
		n := messageNumber(messages[i].Value)
		if err := s.delivered(n, failed == nil); err != nil {
			f.r.problem("%v", err)
		} else if sub > 0 {
			s.fates[n] = unsent
		}
	}
	return err
}

// messageNumber returns -1 for a value that is no message's.
func messageNumber(value []byte) int {
	n, err := strconv.Atoi(string(value))
	if err != nil {
		return -1
	}
	return n
}

// checkFiles returns an error unless all replicas have the unsettled messages, and have removed most others.
func (f unsettled) checkFiles() (err error) {
	for _, n := range f.r.c.Members() {
		err = errors.Join(err, f.r.eachLog(n, func(p history.Partition, dir string) error {
			if p.Topic != f.topic {
				return nil
			}
			records, err := stored(n, dir, 0, math.MaxInt64)
			return errors.Join(err, f.checkRecords(records))
		}))
	}
	return err
}

func (f unsettled) checkRecords(records []history.Read) error {
	has, others := map[int]bool{}, 0
	for _, r := range records {
		n := messageNumber([]byte(r.Value))
		has[n] = true
		if !leftBy(0, n) && !leftBy(1, n) {
			others++
		}
	}
	for _, s := range f.subs {
		for n, fate := range s.fates {
			if fate == pending && !has[n] {
				return fmt.Errorf("message %d is lost, and subscription %q has not settled it", n, s.name)
			}
		}
	}
	if others > unsettledSlack {
		return fmt.Errorf("%d settled messages of %d are still there", others, len(f.subs[0].fates))
	}
	return nil
}

func withUnsettled(p Plan) Plan {
	p.Unsettled, p.Pace, p.Absent, p.MustCheck = true, 30*milli, allWork, []string{"messages that passed old ones"}
	return p
}
