package fanout

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

const fleetRecords = 100_000

// fleetLog has reports with QoS 0, except for some other messages. A read returns one batch.
type fleetLog struct {
	batches [][]byte
	others  []record.Offset
	topics  map[record.Offset]string
	terms   map[record.Offset][]uint64
	// distort may shorten an answer, or fail.
	distort         func(Query, *Candidates) error
	reads, searches atomic.Int64
}

func newFleetLog(t *testing.T, other func(record.Offset) (topic string, qos byte)) *fleetLog {
	l := &fleetLog{topics: map[record.Offset]string{}, terms: map[record.Offset][]uint64{}}
	report := (&mqtt.Message{Topic: "reports"}).Record()
	b := record.NewBuilder(record.BuilderOptions{})
	for o := range record.Offset(fleetRecords) {
		r := report
		if topic, qos := other(o); topic != "" {
			r = (&mqtt.Message{Topic: topic, QoS: qos}).Record()
			l.others, l.topics[o] = append(l.others, o), topic
			l.terms[o] = mqtt.Terms{Topic: mqtt.DefaultTopic}.AppendTerms(nil, &r)
		}
		err := b.Append(r)
		if (o+1)%batchRecords == 0 && err == nil {
			var batch []byte
			batch, err = b.Take()
			record.Stamp(batch, o+1-batchRecords, 1)
			l.batches = append(l.batches, slices.Clone(batch))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return l
}

func (l *fleetLog) Bounds(context.Context, *rules.Source) (_, _ record.Offset, _ error) {
	return 0, fleetRecords, nil
}

func (l *fleetLog) Fetch(
	ctx context.Context, _ *rules.Source, offset record.Offset, _ int, wait time.Duration,
) api.FetchResult {
	if offset >= fleetRecords {
		wake.Pause(ctx, wait)
		return api.FetchResult{Read: record.Read{Next: offset}}
	}
	wake.Pause(ctx, time.Millisecond)
	l.reads.Add(1)
	n := offset / batchRecords
	return api.FetchResult{Read: record.Read{Batches: l.batches[n : n+1], Next: (n + 1) * batchRecords}}
}

func (l *fleetLog) Search(ctx context.Context, _ *rules.Source, q Query) (Candidates, error) {
	wake.Pause(ctx, time.Millisecond)
	l.searches.Add(1)
	found := Candidates{End: q.To}
	for _, o := range l.others {
		lacks := func(term uint64) bool { return !slices.Contains(l.terms[o], term) }
		hasAll := func(clause []uint64) bool { return !slices.ContainsFunc(clause, lacks) }
		if o >= q.From && o < q.To && slices.ContainsFunc(q.Clauses, hasAll) {
			found.Offsets = append(found.Offsets, o)
		}
	}
	if len(found.Offsets) > CandidatesMax {
		found.endAt(found.Offsets[CandidatesMax])
	}
	var err error
	if l.distort != nil {
		err = l.distort(q, &found)
	}
	return found, err
}

func (c *Candidates) endAt(end record.Offset) {
	n, _ := slices.BinarySearch(c.Offsets, end)
	c.Offsets, c.End = c.Offsets[:n], min(c.End, end)
}

// matching returns the offsets of the other messages that match one of some filters.
func (l *fleetLog) matching(filters ...string) []record.Offset {
	return slices.DeleteFunc(slices.Clone(l.others), func(o record.Offset) bool {
		return !slices.ContainsFunc(filters, func(f string) bool { return filter.Match(f, l.topics[o]) })
	})
}

// wakeAt resumes a session whose client has connected when the log ended at an offset.
func wakeAt(h *Hub, at state.Positions, connected record.Offset, filters ...string) *Subscriber {
	start := Start{Positions: at, Connected: state.Positions{1: connected}, Wake: func() {}}
	for _, f := range filters {
		start.Subscriptions = append(start.Subscriptions,
			state.Subscription{Subscription: mqtt.Subscription{Filter: f, QoS: 1}})
	}
	return h.NewSubscriber(start)
}

func takeAll(s *Subscriber) (got []record.Offset) {
	for s.Positions()[1] < fleetRecords {
		time.Sleep(5 * time.Millisecond)
		s.Take(func(it *Item) bool {
			got = append(got, it.Ref.Offset)
			return true
		})
	}
	return got
}

func scatteredCommands(o record.Offset) (string, byte) {
	switch {
	case o%20_000 == 7:
		return "commands/a/door", 1
	case o%20_000 == 5007:
		return "commands/b/door", 2
	}
	return "", 0
}

func TestResumeReadsOnlyItsOwnMessages(t *testing.T) {
	log := newFleetLog(t, scatteredCommands)
	for _, filters := range [][]string{
		{"commands/a/door"}, {"commands/a/#"}, {"+/b/#"}, {"commands/+/door", "commands/a/#"}, {"+/+/+"}, {"nothing"},
	} {
		synctest.Test(t, func(t *testing.T) {
			log.reads.Store(0)
			got, want := takeAll(wakeAt(startHub(t, log), nil, fleetRecords, filters...)), log.matching(filters...)
			if reads := int(log.reads.Load()); !slices.Equal(got, want) || reads != len(want) {
				t.Errorf("%v: %d reads have found %v, want %v", filters, reads, got, want)
			}
		})
	}
}

func TestResumeGetsQoS0SinceItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newFleetLog(t, func(o record.Offset) (string, byte) {
			if o%10_000 == 0 {
				return "commands", 0
			}
			return "", 0
		})
		got := takeAll(wakeAt(startHub(t, log), nil, 80_000, "commands"))
		if !slices.Equal(got, []record.Offset{80_000, 90_000}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestSearchesCostLessThanTheyCanSave(t *testing.T) {
	log := newFleetLog(t, scatteredCommands)
	want := log.matching("commands/a/#")
	for name, c := range map[string]struct {
		sessions, searches, reads int
		distort                   func(Query, *Candidates) error
	}{
		"the same messages": {20, 20, len(want), nil},
		"a crowd":           {500, 0, len(log.batches), nil},
		"an older leader":   {20, 4, len(log.batches), func(Query, *Candidates) error { return errors.ErrUnsupported }},
		"no index yet": {1, 4, len(log.batches), func(q Query, found *Candidates) error {
			found.endAt(q.From)
			return nil
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			log.reads.Store(0)
			log.searches.Store(0)
			log.distort = c.distort
			h := startHub(t, delayedLog{log})
			var all []*Subscriber
			for range c.sessions {
				all = append(all, wakeAt(h, nil, fleetRecords, "commands/a/#"))
			}
			for _, s := range all {
				if got := takeAll(s); !slices.Equal(got, want) {
					t.Fatalf("%s: got %v", name, got)
				}
			}
			searches, reads := int(log.searches.Load()), int(log.reads.Load())
			if searches > c.searches || reads > c.reads {
				t.Errorf("%s: %d searches and %d reads", name, searches, reads)
			}
		})
	}
}

// delayedLog lets all subscribers arrive before the first read.
type delayedLog struct{ *fleetLog }

func (l delayedLog) Bounds(ctx context.Context, source *rules.Source) (_, _ record.Offset, _ error) {
	wake.Pause(ctx, time.Millisecond)
	return l.fleetLog.Bounds(ctx, source)
}

func TestLongBacklogsDelayNoShortOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newFleetLog(t, scatteredCommands)
		h := startHub(t, log)
		for range poolScans {
			wakeAt(h, nil, fleetRecords, "#")
			time.Sleep(10 * time.Millisecond)
		}
		got := takeAll(wakeAt(h, nil, fleetRecords, "commands/b/#"))
		reads := int(log.reads.Load())
		if !slices.Equal(got, log.matching("commands/b/#")) || reads > len(log.batches)/4 {
			t.Errorf("got %v after %d reads", got, reads)
		}
	})
}

// Slow sessions, which now and then resume from their positions, get their messages once and in order.
func TestAnyAnswerOfTheIndexKeepsEveryMessage(t *testing.T) {
	log := newFleetLog(t, func(o record.Offset) (string, byte) {
		switch {
		case o >= 30_000 && o < 30_600:
			return "commands/burst", 1
		case o%97 == 0:
			return fmt.Sprint("commands/", o%7), 1
		}
		return "", 0
	})
	log.distort = func(q Query, found *Candidates) error {
		switch rng := rand.New(rand.NewPCG(uint64(q.From), uint64(log.searches.Load()))); rng.IntN(6) {
		case 0:
			*found = Candidates{End: q.To}
			return errors.New("the reply was cut off")
		case 1:
			found.endAt(q.From + record.Offset(rng.IntN(20_000)))
		}
		return nil
	}
	synctest.Test(t, func(t *testing.T) {
		h := startHub(t, log)
		var wg sync.WaitGroup
		for seed, filters := range [][]string{
			{"commands/1"}, {"commands/2", "+/burst"}, {"commands/+", "commands/3"}, {"+/4", "+/5"},
			{"commands/burst/#"}, {"#"},
		} {
			wg.Go(func() {
				rng, s := rand.New(rand.NewPCG(uint64(seed), 0)), wakeAt(h, nil, fleetRecords, filters...)
				var got []record.Offset
				for s.Positions()[1] < fleetRecords {
					time.Sleep(time.Duration(1+rng.IntN(40)) * time.Millisecond)
					s.Take(func(it *Item) bool {
						if rng.IntN(50) == 0 {
							return false
						}
						got = append(got, it.Ref.Offset)
						return true
					})
					if at := s.Positions(); len(at) > 0 && rng.IntN(5) == 0 {
						s.Close()
						s = wakeAt(h, at, fleetRecords, filters...)
					}
				}
				if want := log.matching(filters...); !slices.Equal(got, want) {
					t.Errorf("%v: got %d messages, want %d", filters, len(got), len(want))
				}
			})
		}
		wg.Wait()
	})
}
