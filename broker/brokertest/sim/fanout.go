package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/chaos/copying"
)

const (
	fanTopic         = "fan"
	fanSubscriptions = 24
	fanAddresses     = 100 // most messages match no subscription
)

// fanOut sends messages to filtered subscriptions, which are idle most of the time, while retention removes whatever
// they do not need. The rules:
//
//   - A subscription delivers each message that was acknowledged after it began and matches its filter.
//   - It delivers no message that does not match, was aborted, or was accepted before.
//   - In the end no subscription has a backlog. Unless a clock has jumped, none holds back retention.
type fanOut struct {
	backlogs
	filtered []*filtered
	sent     []int // the address of each message; -1 if it was aborted
}

// filtered is the model of one subscription. It selects the address with its number.
type filtered struct {
	subscription
	address           int
	begun, selects    bool // until it selects, its filter matches nothing
	missing, accepted map[int]bool
}

func (s *filtered) filter() string {
	if !s.selects {
		return "NOT attributes:to"
	}
	return fmt.Sprintf([]string{`attributes.to = "%d."`, `hasPrefix(attributes.to, "%d.") OR attributes:other`,
		`attributes:to AND NOT attributes.to != "%d."`}[s.address%3], s.address)
}

func withFanOut(p Plan) Plan {
	p.FanOut, p.Jobs, p.Absent, p.MustCheck = true, false, allWork, []string{"filtered deliveries"}
	return p
}

func (r *run) startFanOut() (err error) {
	if !r.plan.FanOut {
		return nil
	}
	w := r.work
	spec := client.TopicSpec{Name: fanTopic, Partitions: 1, ReplicationFactor: 3, Settings: map[string]string{
		"queue": "true", "subscriptions.only": "fan-0", "segment.bytes": "65536", "segment.ms": "500", "retention.ms": "1"}}
	if _, err := w.client.Admin().CreateTopic(w.ctx, spec); err != nil {
		return err
	}
	f := &fanOut{backlogs: backlogs{&feed{r: r, topic: fanTopic, rng: rand.New(rand.NewPCG(r.plan.Seed, 23))}}}
	if f.producer, err = w.producer(w.client, client.WithLinger(0)); err != nil {
		return err
	}
	for i := range fanSubscriptions {
		s := &filtered{subscription: subscription{name: fmt.Sprint("fan-", i)}, address: i, selects: i%4 != 1,
			missing: map[int]bool{}, accepted: map[int]bool{}}
		if f.setFilter(s); i%4 != 2 {
			f.begin(s)
		}
		f.filtered = append(f.filtered, s)
	}
	r.fanOut = f.feed
	w.wg.Go(f.work)
	return nil
}

func (f *fanOut) work() {
	defer f.done.Store(true)
	for n := 0; !f.stop.Load() && f.r.work.taper(50*milli, n) == nil; n++ {
		f.publish()
		switch s := oneOf(f.rng, f.filtered...); {
		case !s.begun:
			f.begin(s)
		case !s.selects:
			s.selects = true
			f.setFilter(s)
		default:
			f.retry(func(ctx context.Context) error { return f.collect(ctx, s) })
		}
	}
	for _, s := range f.filtered {
		if s.begun {
			f.retry(func(ctx context.Context) error { return f.empty(ctx, s) })
		}
	}
	if !f.r.plan.clockJumps() { // retention takes the age of records from the leader's clock
		f.retry(f.released)
	}
}

func (f *fanOut) setFilter(s *filtered) {
	f.retry(func(ctx context.Context) error {
		return f.queue(&s.subscription).Alter(ctx, map[string]string{"queue.filter": s.filter()})
	})
}

func (f *fanOut) begin(s *filtered) {
	f.ask(func(ctx context.Context, b api.Broker) error {
		return b.SeekQueue(ctx, api.QueueRef{Queue: fanTopic, Subscription: s.name},
			api.QueuePosition{Kind: api.PositionLatest, Begin: true})
	})
	s.begun = true
}

func (f *fanOut) publish() {
	first := len(f.sent)
	var messages []*client.Record
	for n := first; n < first+3; n++ {
		f.sent = append(f.sent, f.rng.IntN(fanAddresses))
		messages = append(messages, &client.Record{Topic: fanTopic, Value: fmt.Append(nil, n),
			Headers: []client.Header{{Key: "to", Value: fmt.Append(nil, f.sent[n], ".")}}})
	}
	var err error
	switch f.rng.IntN(8) {
	case 0:
		copy(f.sent[first:], []int{-1, -1, -1})
		err = f.transact(messages, false)
	case 1:
		err = f.transact(messages, true)
	default:
		err = f.producer.Produce(f.r.work.ctx, messages...)
	}
	for n := first; n < len(f.sent) && err == nil; n++ {
		if to := f.sent[n]; to >= 0 && to < len(f.filtered) && f.filtered[to].begun && f.filtered[to].selects {
			f.filtered[to].missing[n] = true
		}
	}
}

func (f *fanOut) transact(messages []*client.Record, commit bool) error {
	p, err := f.r.work.client.NewProducer(client.WithTransactionalID(fanTopic), client.WithLinger(0),
		client.WithTransactionTimeout(copying.Timeout), client.WithDeliveryTimeout(copying.Timeout))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(f.r.work.ctx, copying.Timeout)
	defer cancel()
	defer p.Close(ctx)
	tx, err := p.BeginTransaction(ctx)
	if err != nil {
		return err
	}
	if err := p.Produce(ctx, messages...); err != nil || !commit {
		_ = tx.Abort(ctx) // or it times out
		return err
	}
	return tx.Commit(ctx)
}

// collect fails until the subscription has delivered all that it must.
func (f *fanOut) collect(ctx context.Context, s *filtered) error {
	if len(s.missing) > 0 {
		f.accept(ctx, s)
	}
	if len(s.missing) > 0 {
		return fmt.Errorf("%s has not delivered the messages %v", s.name, s.missing)
	}
	return nil
}

func (f *fanOut) accept(ctx context.Context, s *filtered) {
	messages, _ := f.queue(&s.subscription).Receive(ctx, api.MaxReceive, feedLock)
	for _, m := range messages {
		n, _ := strconv.Atoi(string(m.Value))
		if !s.selects || f.sent[n] != s.address || s.accepted[n] {
			f.r.problem("%s delivered message %d for address %d; accepted before: %v", s.name, n, f.sent[n], s.accepted[n])
		}
		delete(s.missing, n)
		s.accepted[n] = f.try(m.Accept) == nil
	}
	f.r.checked("filtered deliveries", len(messages))
}

// empty also accepts messages whose outcome was unknown.
func (f *fanOut) empty(ctx context.Context, s *filtered) error {
	if err := f.collect(ctx, s); err != nil {
		return err
	}
	counts, err := f.queue(&s.subscription).Count(ctx)
	if err == nil && counts != (client.QueueCounts{}) {
		f.accept(ctx, s)
		return fmt.Errorf("%s has a backlog: %+v", s.name, counts)
	}
	return err
}

// released fails until retention has removed all messages. The queue's own group shows what is left.
func (f *fanOut) released(ctx context.Context) error {
	left, err := f.r.work.client.Queue(fanTopic).Browse(ctx, 1)
	if len(left) > 0 {
		return fmt.Errorf("%s retains offset %d", fanTopic, left[0].Offset)
	}
	return err
}
