package fanout

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/pool/pooltest"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

const batchRecords = 100

// cyclicLog has the topic "offset modulo topics" at each offset.
type cyclicLog struct {
	topics            int
	start, end, reads atomic.Int64
}

func (l *cyclicLog) Bounds(context.Context, *rules.Source) (_, _ record.Offset, _ error) {
	return 0, record.Offset(l.end.Load()), nil
}

// Search answers as a leader without an index does.
func (l *cyclicLog) Search(_ context.Context, _ *rules.Source, q Query) (Candidates, error) {
	return Candidates{End: q.From}, nil
}

func (l *cyclicLog) Fetch(
	ctx context.Context, _ *rules.Source, offset record.Offset, _ int, _ time.Duration,
) api.FetchResult {
	wake.Pause(ctx, time.Millisecond)
	if start := record.Offset(l.start.Load()); offset < start {
		return api.FetchResult{Err: &api.Error{Code: api.CodeOffsetOutOfRange, LogStart: start}}
	} else if int64(offset) >= l.end.Load() {
		return api.FetchResult{Read: record.Read{Next: offset}}
	}
	l.reads.Add(1)
	b, first := record.NewBuilder(record.BuilderOptions{}), offset-offset%batchRecords
	for i := range batchRecords {
		_ = b.Append(record.Record{Key: fmt.Append(nil, (int(first)+i)%l.topics)})
	}
	batch, err := b.Take()
	record.Stamp(batch, first, 1)
	return api.FetchResult{Read: record.Read{Batches: [][]byte{batch}, Next: first + batchRecords}, Err: err}
}

// startHub has no budget, so all queues are short.
func startHub(t *testing.T, log Log) *Hub {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	h := NewHub(&Config{Context: t.Context(), Go: wg.Go, Log: log, SubscriptionBytes: 1 << 20,
		Unreadable: func(_ *rules.Source, err error) { t.Error(err) }}, "")
	h.SetSources(rules.Sources{1: {ID: 1, TopicPartition: api.TopicPartition{Topic: mqtt.DefaultTopic}}})
	return h
}

func resume(h *Hub, at state.Positions, filters ...string) *Subscriber {
	start := Start{Positions: at, Wake: func() {}}
	for _, f := range filters {
		start.Subscriptions = append(start.Subscriptions,
			state.Subscription{Subscription: mqtt.Subscription{Filter: f, QoS: 1, ID: 1}})
	}
	return h.NewSubscriber(start)
}

// Subscribers of all speeds, which now and then resume from their positions, get what retention has left, once.
func TestEveryMessageOnceInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const start, end = 300, 3000
		log := &cyclicLog{topics: 3}
		log.start.Store(start)
		log.end.Store(1000)
		h := startHub(t, log)
		var wg sync.WaitGroup
		for seed := range uint64(12) {
			wg.Go(func() {
				rng, s, next := rand.New(rand.NewPCG(seed, 0)), resume(h, nil, "#", "+"), record.Offset(start)
				for range 500 {
					time.Sleep(time.Duration(1+rng.Uint64N(seed+1)) * time.Millisecond)
					s.Take(func(it *Item) bool {
						if it.Ref.Offset != next || len(it.SubscriptionIDs) != 2 || rng.IntN(100) == 0 {
							return false
						}
						next++
						return true
					})
					if at := s.Positions(); len(at) > 0 && rng.IntN(20) == 0 {
						s.Close()
						s = resume(h, at, "#", "+")
					}
				}
				if s.Close(); next != end {
					t.Errorf("subscriber %d stopped at offset %d", seed, next)
				}
			})
		}
		for log.end.Add(batchRecords) < end {
			time.Sleep(5 * time.Millisecond)
		}
		if wg.Wait(); h.cfg.queued.Load() != 0 || len(h.feeds) != 0 {
			t.Errorf("%d bytes and %d feeds are left", h.cfg.queued.Load(), len(h.feeds))
		}
	})
}

func TestSessionsShareCatchUpReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sessions = 5000
		log := &cyclicLog{topics: sessions}
		log.end.Store(2 * sessions)
		h := startHub(t, log)
		var all []*Subscriber
		for i := range sessions {
			if all = append(all, resume(h, nil, fmt.Sprint(i))); i%100 == 0 {
				time.Sleep(time.Millisecond)
			}
		}
		time.Sleep(2 * time.Second)
		for i, s := range all {
			n := 0
			if s.Take(func(*Item) bool { n++; return true }); n != 2 {
				t.Fatalf("session %d has %d messages", i, n)
			}
		}
		if passes := log.reads.Load() * batchRecords / log.end.Load(); passes > poolScans+1 {
			t.Errorf("the log was read %d times", passes)
		}
	})
}

// subscribeUntilRefused adds filters with a suffix, and returns their number.
func subscribeUntilRefused(s *Subscriber, suffix string) int {
	for n := 0; ; n++ {
		forks := strings.Join(strings.Split(fmt.Sprintf("%012b", n), ""), "/") // each filter adds two nodes
		_, err := s.Subscribe(mqtt.Subscription{Filter: forks + suffix}, state.Positions{1: 0})
		if err != nil {
			return n
		}
	}
}

func TestSubscriptionMemoryIsBounded(t *testing.T) {
	for _, suffix := range []string{"", strings.Repeat("/", 1000)} {
		h := startHub(t, &cyclicLog{topics: 1})
		greedy, next := resume(h, nil), resume(h, nil)
		pooltest.CheckCharge(t, func() (any, int64) {
			subscribeUntilRefused(greedy, suffix)
			return h, h.cfg.Subscribed()
		})
		accepted := subscribeUntilRefused(next, suffix)
		if accepted == 0 || h.cfg.Subscribed() > h.cfg.SubscriptionBytes {
			t.Errorf("the next session got %d subscriptions, and all take %d bytes", accepted, h.cfg.Subscribed())
		}
		greedy.Close()
		next.Close()
		if n := h.cfg.Subscribed(); n != 0 {
			t.Errorf("%d bytes are left", n)
		}
	}
}
