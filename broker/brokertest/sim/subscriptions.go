package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
)

const (
	feedTopic      = "feed"
	feedPartitions = 2
	feedLock       = 300 * time.Millisecond
	feedWait       = 150 * time.Millisecond
)

// feed is a queue with subscriptions. One goroutine sends, receives, purges, seeks and drops in turn, so the model
// knows exactly which messages each subscription must deliver.
type feed struct {
	r        *run
	topic    string
	rng      *rand.Rand
	producer *client.Producer
	epoch    time.Time       // message n has the timestamp epoch + n ms
	subs     []*subscription // the first is the queue's own
	names    int             // for subscriptions and purges

	stop, done atomic.Bool
	waiting    atomic.Pointer[error] // why the goroutine last had to retry
}

func (r *run) startFeed() error {
	if !r.plan.Subscriptions {
		return nil
	}
	w := r.work
	spec := client.TopicSpec{Name: feedTopic, Partitions: feedPartitions, ReplicationFactor: 3,
		Settings: map[string]string{"queue": "true", "segment.bytes": "65536", "segment.ms": "500"}}
	if _, err := w.client.Admin().CreateTopic(w.ctx, spec); err != nil {
		return err
	}
	p, err := w.producer(w.client, client.WithPartitioner(client.Manual()), client.WithLinger(0))
	if err != nil {
		return err
	}
	r.feed = &feed{r: r, topic: feedTopic, rng: rand.New(rand.NewPCG(r.plan.Seed, 4)), producer: p,
		epoch: time.Now(), subs: []*subscription{{}, {name: "a"}, {name: "b"}}}
	w.wg.Go(r.feed.work)
	return nil
}

// endFeed waits until all subscriptions have delivered their pending messages.
func (r *run) endFeed() error {
	return errors.Join(r.feed.end(), r.backlogs.end(), r.fanOut.end(), r.unsettled.end())
}

func (f *feed) end() error {
	if f == nil {
		return nil
	}
	f.stop.Store(true)
	return f.r.eventually(groupWithin, func(context.Context) error {
		if f.done.Load() {
			return nil
		}
		if err := f.waiting.Load(); err != nil {
			return *err
		}
		return errors.New("a call has not returned")
	})
}

func (f *feed) work() {
	defer f.done.Store(true)
	ops := []func(*subscription){f.purge, f.purge, f.repeatPurge, f.repeatPurge, f.seek, f.seek, f.drop, f.drain, f.sip}
	for n := 0; !f.stop.Load() && f.r.work.taper(20*milli, n) == nil; n++ {
		f.send()
		oneOf(f.rng, ops...)(oneOf(f.rng, f.subs...))
	}
	f.send()
	for _, s := range f.subs {
		f.repeatPurge(s)
		f.drain(s)
	}
}

func (f *feed) queue(s *subscription) *client.Queue {
	return f.r.work.client.Subscription(f.topic, s.name)
}

func (f *feed) newName(prefix string) string {
	f.names++
	return fmt.Sprint(prefix, f.names)
}

// try gives up early, so that requests are still on their way when the next operation begins.
func (f *feed) try(call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(f.r.work.ctx, impatience)
	defer cancel()
	return call(ctx)
}

// retry calls until it succeeds or the workload stops.
func (f *feed) retry(call func(context.Context) error) {
	for {
		err := f.try(call)
		if err == nil || f.r.work.idle(5*milli) != nil {
			return
		}
		f.waiting.Store(&err)
	}
}

// send sends one message to each partition.
func (f *feed) send() {
	var messages []*client.Record
	for p := range feedPartitions {
		n := len(f.subs[0].fates) + p
		messages = append(messages, &client.Record{Topic: feedTopic, Partition: int32(p), Value: fmt.Append(nil, n),
			Timestamp: f.epoch.Add(time.Duration(n) * milli)})
	}
	outcome := pending
	if err := f.producer.Produce(f.r.work.ctx, messages...); err != nil {
		outcome = unsent
		f.r.work.note(feedTopic, err)
	}
	for _, s := range f.subs {
		s.fates = append(s.fates, slices.Repeat([]fate{outcome}, len(messages))...)
	}
}

func (f *feed) purge(s *subscription) {
	id := f.newName("purge-")
	f.retry(func(ctx context.Context) error { return f.queue(s).PurgeWithID(ctx, id) })
	f.r.logf("subscription %q: %s at message %d", s.name, id, len(s.fates))
	s.moveTo(len(s.fates))
	s.purges = append(s.purges, id)
	f.r.checked("purges", 1)
}

// repeatPurge sends an earlier purge again, which must change nothing.
func (f *feed) repeatPurge(s *subscription) {
	if len(s.purges) == 0 {
		return
	}
	id := oneOf(f.rng, s.purges...)
	err := f.try(func(ctx context.Context) error { return f.queue(s).PurgeWithID(ctx, id) })
	f.r.logf("subscription %q: %s again at message %d: %v", s.name, id, len(s.fates), err)
	if err == nil {
		f.r.checked("repeated purges", 1)
	}
}

// seek calls a broker directly, as the Pub/Sub listener does. The gRPC API has no seek.
func (f *feed) seek(s *subscription) {
	b := oneOf(f.rng, f.r.c.Members()...).serving()
	if b == nil || s.name == "" {
		return
	}
	to := api.QueuePosition{Kind: oneOf(f.rng, 0, api.PositionEarliest, api.PositionLatest, api.PositionTimestamp)}
	switch to.Kind {
	case api.PositionEarliest:
		s.moveTo(0)
	case api.PositionLatest:
		s.moveTo(len(s.fates))
	case api.PositionTimestamp:
		first := f.rng.IntN(len(s.fates) + 1)
		to.Timestamp = f.epoch.UnixMilli() + int64(first)
		s.moveTo(first)
	default:
		other := f.subs[1]
		if other == s {
			other = f.subs[2]
		}
		to.Like, s.fates = other.name, slices.Clone(other.fates)
	}
	f.r.logf("subscription %q: seek to %+v at message %d", s.name, to, len(s.fates))
	f.change(s, "seeks", func(ctx context.Context) error {
		return b.SeekQueue(ctx, api.QueueRef{Queue: feedTopic, Subscription: s.name}, to)
	})
}

// drop removes a subscription. Its next use creates it again, with all messages.
func (f *feed) drop(s *subscription) {
	if s.name != "" {
		f.r.logf("subscription %q: drop at message %d", s.name, len(s.fates))
		s.moveTo(0)
		f.change(s, "dropped subscriptions", f.queue(s).Drop)
	}
}

// change runs a seek or a drop. A failed one may take effect at any later time, so a new subscription replaces s.
func (f *feed) change(s *subscription, what string, call func(context.Context) error) {
	if err := f.try(call); err != nil {
		f.r.logf("subscription %q is abandoned: %v", s.name, err)
		s.name, s.purges = f.newName("subscription-"), nil
		s.moveTo(0)
		return
	}
	f.r.checked(what, 1)
}

// sip accepts a few messages, and leaves one locked for the next purge or seek.
func (f *feed) sip(s *subscription) {
	_ = f.try(func(ctx context.Context) error { return f.receive(ctx, s, 3) })
	ctx, cancel := context.WithTimeout(f.r.work.ctx, feedWait)
	defer cancel()
	_, _ = f.queue(s).Receive(ctx, 1, feedLock)
}

func (f *feed) drain(s *subscription) {
	f.retry(func(ctx context.Context) error {
		if s.drained() == nil {
			return nil
		}
		return errors.Join(f.receive(ctx, s, api.MaxReceive), s.drained())
	})
}

// receive takes messages, accepts them, and checks them against the model.
func (f *feed) receive(ctx context.Context, s *subscription, most int) error {
	messages, err := f.queue(s).Receive(ctx, most, feedLock)
	errs := f.acceptEach(messages)
	for i, m := range messages {
		n, err := strconv.Atoi(string(m.Value))
		if err = errors.Join(err, s.delivered(n, errs[i] == nil)); err != nil {
			f.r.problem("%v", err)
		}
	}
	f.r.checked("deliveries to subscriptions", len(messages))
	return err
}

// acceptEach accepts messages side by side, and returns an error or nil for each.
func (f *feed) acceptEach(messages []*client.Message) []error {
	errs := make([]error, len(messages))
	var wg sync.WaitGroup
	for i, m := range messages {
		wg.Go(func() { errs[i] = f.try(m.Accept) })
	}
	wg.Wait()
	return errs
}
