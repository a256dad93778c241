package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/filter"
)

const slowRead = 5 * time.Minute

// fanPartition has subscriptions with their own filters, and counts the leader's work.
type fanPartition struct {
	*fakePartition
	read, lookups atomic.Int64 // offsets read; calls of Settings
	slowBefore    atomic.Int64 // reads before this offset take slowRead
	unreadable    atomic.Bool
	delay         atomic.Bool // the next command fails, and is applied before the one after it
	delayed       atomic.Pointer[[]byte]

	meta    sync.Mutex
	filters map[string]filter.Filter
	unseen  map[string]filter.Filter // committed, but unknown here until the next Sync
	changes []string
}

func newFan(t testing.TB, s Settings) *fanPartition {
	s.Lock = time.Minute
	p := &fanPartition{fakePartition: newFake(t, s), filters: map[string]filter.Filter{},
		unseen: map[string]filter.Filter{}}
	p.configure = func(cfg *Config) {
		cfg.Partition, cfg.Records, cfg.Sync = p, func() Records { return p }, p.sync
		cfg.Settings = func(name string) Settings {
			p.lookups.Add(1)
			p.meta.Lock()
			defer p.meta.Unlock()
			own := s
			own.Filter = p.filters[name]
			return own
		}
		cfg.Changes = func() (names []string, all bool) {
			p.meta.Lock()
			defer p.meta.Unlock()
			names, p.changes = p.changes, nil
			return names, false
		}
	}
	p.fail()
	return p
}

func withFan(t *testing.T, s Settings, test func(*testing.T, *fanPartition)) {
	synctest.Test(t, func(t *testing.T) {
		p := newFan(t, s)
		defer func() { p.service.LeaderStop() }()
		test(t, p)
	})
}

func (p *fanPartition) sync(context.Context) bool {
	p.meta.Lock()
	defer p.meta.Unlock()
	for name, f := range p.unseen {
		p.filters[name], p.changes = f, append(p.changes, name)
	}
	clear(p.unseen)
	return true
}

func (p *fanPartition) Read(ctx context.Context, req partition.ReadRequest) (partition.ReadResult, error) {
	if p.unreadable.Load() {
		return partition.ReadResult{}, errors.New("unreadable")
	}
	if int64(req.Offset) < p.slowBefore.Load() {
		wake.Pause(ctx, slowRead)
	}
	res, err := p.fakePartition.Read(ctx, req)
	p.read.Add(int64(res.Next - req.Offset))
	return res, err
}

func (p *fanPartition) Propose(ctx context.Context, cmd []byte) (any, error) {
	if late := p.delayed.Swap(nil); late != nil {
		p.apply(*late)
	}
	if p.delay.Swap(false) {
		p.delayed.Store(&cmd)
		return nil, context.DeadlineExceeded
	}
	return p.fakePartition.Propose(ctx, cmd)
}

func (p *fanPartition) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// commitFilter has a subscription select one value of the header "to". This broker does not know that yet.
func (p *fanPartition) commitFilter(name string, to int) {
	f, err := filter.Parse(fmt.Sprintf(`attributes.to = "%d"`, to))
	p.must(err)
	p.meta.Lock()
	defer p.meta.Unlock()
	p.unseen[name] = f
}

func (p *fanPartition) setFilter(name string, to int) {
	p.commitFilter(name, to)
	p.sync(p.t.Context())
	p.service.TopicsChanged()
}

// subscribe creates the subscriptions "0", "1" and so on, each for its own number.
func (p *fanPartition) subscribe(n int) {
	for i := range n {
		p.must(p.service.Seek(p.t.Context(), Attempt{}, fmt.Sprint(i), p.Offsets().Stable, true))
		p.setFilter(fmt.Sprint(i), i)
	}
}

const nobody = -1

func (p *fanPartition) sendTo(to, n int) {
	p.sendWith(n, record.HeaderField{Key: "to", Value: fmt.Append(nil, to)})
}

// receive accepts up to so many messages. Like a broker, it takes only if some are ready.
func (p *fanPartition) receive(name string, most int) (got []record.Offset) {
	p.t.Helper()
	for len(got) < most {
		n, _, err := p.service.Ready(name)
		if p.must(err); n == 0 {
			break
		}
		messages, err := p.service.Take(p.t.Context(), TakeRequest{Group: name, Max: most - len(got), MaxBytes: 1 << 20})
		p.must(err)
		var list []Settlement
		for _, m := range messages {
			got = append(got, m.Offset)
			list = append(list, Settlement{Item: Item{Offset: m.Offset, Turn: m.Turn, Verb: Accept}})
		}
		_, err = p.service.Settle(p.t.Context(), name, list)
		p.must(err)
	}
	return got
}

func (p *fanPartition) wantOnly(name string, want ...record.Offset) {
	p.t.Helper()
	if got := p.receive(name, len(want)+1); !slices.Equal(got, want) {
		p.t.Fatalf("subscription %s got %v, want %v", name, got, want)
	}
}

// rounds lets the leader finish its background work, on the virtual clock.
func rounds() { time.Sleep(4*tendEvery + time.Millisecond) }

type work struct{ read, lookups, writes int64 }

func (p *fanPartition) atMost(what string, most work, f func()) {
	p.t.Helper()
	p.read.Store(0)
	p.lookups.Store(0)
	p.proposed.Store(0)
	f()
	got := work{p.read.Load(), p.lookups.Load(), int64(p.proposed.Load())}
	if got.read > most.read || got.lookups > most.lookups || got.writes > most.writes {
		p.t.Errorf("%s: %+v, want at most %+v", what, got, most)
	}
}
