package volatile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// graveyard records dead letters as "ID reason".
type graveyard struct {
	mu       sync.Mutex
	dead     []string
	failures int
}

func (g *graveyard) DeadLetter(
	_ context.Context, _ *mq.Queue, why mq.DeathReason, messages []*mq.Message, _ moves.Move,
) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failures--; g.failures >= 0 {
		return errors.New("no leader")
	}
	for _, m := range messages {
		g.dead = append(g.dead, m.MessageID+" "+string(why))
	}
	return nil
}

func (g *graveyard) list() []string {
	synctest.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.dead)
}

var unlimited = mq.QueueSettings{
	MessageTTL: mq.Unlimited, MaxLength: mq.Unlimited, MaxBytes: mq.Unlimited, DeliveryLimit: mq.Unlimited,
	DeadLetterExchange: new(""),
}

func open(t *testing.T, settings mq.QueueSettings, b *Budget) (*Store, *graveyard) {
	g := &graveyard{}
	s := New(&mq.Queue{Settings: settings}, Config{
		Budget: b, DeadLetters: g, Go: func(f func()) { go f() }, Context: t.Context(), Due: func() {},
		OverBudget: func() {},
	})
	t.Cleanup(s.Close)
	return s, g
}

// model is a queue made of plain lists. Its clock counts milliseconds.
type model struct {
	mq.QueueSettings
	now, position          int
	delayed, ready, locked []*item
	dead                   []string
}

type item struct {
	*mq.Message
	position, deadline, count int
	token                     mq.Token
}

func (m *model) kill(it *item, why mq.DeathReason) {
	m.dead = append(m.dead, it.MessageID+" "+string(why))
}

func (m *model) over(list []*item) bool {
	size := 0
	for _, it := range list {
		size += len(it.Body)
	}
	return m.MaxLength >= 0 && len(list) > int(m.MaxLength) || m.MaxBytes >= 0 && size > int(m.MaxBytes)
}

func (m *model) admit(it *item) bool {
	if m.Overflow != mq.DropHead && m.over(append(slices.Clone(m.ready), it)) {
		if m.Overflow == mq.RejectPublishDeadLetter {
			m.kill(it, mq.MaxLength)
		}
		return false
	}
	m.position++
	it.position, it.deadline = m.position, math.MaxInt
	if m.MessageTTL >= 0 {
		it.deadline = m.now + int(m.MessageTTL.Milliseconds())
	}
	if ms, err := strconv.Atoi(it.Expiration); err == nil {
		it.deadline = min(it.deadline, m.now+ms)
	}
	return true
}

func (m *model) insert(it *item) {
	if it.deadline <= m.now {
		m.kill(it, mq.Expired)
		return
	}
	m.ready = append(m.ready, it)
	slices.SortFunc(m.ready, func(a, b *item) int {
		return cmp.Or(cmp.Compare(min(b.Priority, m.MaxPriority), min(a.Priority, m.MaxPriority)), a.position-b.position)
	})
	for ; m.Overflow == mq.DropHead && m.over(m.ready); m.ready = m.ready[1:] {
		m.kill(m.ready[0], mq.MaxLength)
	}
}

func (m *model) tick() {
	m.now++
	all := slices.Concat(m.delayed, m.ready)
	slices.SortFunc(all, func(a, b *item) int { return a.position - b.position })
	for _, it := range all {
		if it.deadline != m.now {
			continue
		}
		if i := slices.Index(m.ready, it); i >= 0 {
			m.ready = slices.Delete(m.ready, i, i+1)
			m.kill(it, mq.Expired)
		} else if i := slices.Index(m.delayed, it); i >= 0 {
			if m.delayed = slices.Delete(m.delayed, i, i+1); m.admit(it) {
				m.insert(it)
			}
		}
	}
}

func (m *model) lock(t *testing.T, it *item, got mq.Delivery) {
	if it.count++; got.Message != it.Message || got.Count != it.count || got.Token == it.token {
		t.Fatalf("got %+v, want %+v with a new token", got, it)
	}
	it.token, m.locked = got.Token, append(m.locked, it)
}

func (m *model) add(t *testing.T, s *Store, it *item, delay int, wanted bool) {
	got, err := s.Add(mq.Arrival{Message: it.Message, Delay: time.Duration(delay) * time.Millisecond}, wanted)
	var want mq.Refusal
	switch {
	case delay > 0:
		m.position++
		it.position, it.deadline, m.delayed = m.position, m.now+delay, append(m.delayed, it)
	case !m.admit(it):
		want = mq.Full
	case wanted && len(m.ready) == 0:
		m.lock(t, it, got)
	default:
		m.insert(it)
	}
	if mq.RefusalOf(err) != want {
		t.Fatalf("Add: %v, want refusal %d", err, want)
	}
}

func (m *model) settle(i int, verb mq.Verb) {
	it := m.locked[i]
	m.locked = slices.Delete(m.locked, i, i+1)
	switch {
	case verb == mq.Reject:
		m.kill(it, mq.Rejected)
	case verb == mq.Requeue && m.DeliveryLimit >= 0 && it.count > int(m.DeliveryLimit):
		m.kill(it, mq.DeliveryLimit)
	case verb == mq.Requeue:
		m.insert(it)
	case verb == mq.Return:
		it.count--
		m.insert(it)
	}
}

func TestStoreMatchesModel(t *testing.T) {
	for seed := range uint64(200) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runModel(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func runModel(t *testing.T, rng *rand.Rand) {
	limit := func(n int64) int64 { return max(rng.Int64N(2*n)-n, mq.Unlimited) }
	m := &model{QueueSettings: mq.QueueSettings{
		MessageTTL: max(time.Duration(limit(8))*time.Millisecond, mq.Unlimited), MaxLength: limit(8), MaxBytes: limit(60),
		DeliveryLimit: limit(3), Overflow: mq.Overflow(rng.IntN(3)), MaxPriority: uint8(rng.IntN(3)),
		DeadLetterExchange: new(""),
	}}
	budget, ctx := NewBudget(1<<30), t.Context()
	s, g := open(t, m.QueueSettings, budget)
	var stale []mq.Token
	for step := range 300 {
		switch op := rng.IntN(100); {
		case op < 40:
			it := &item{Message: &mq.Message{Body: make([]byte, rng.IntN(12))}}
			it.MessageID, it.Priority = fmt.Sprint(step), uint8(rng.IntN(4))
			if ttl := limit(6); ttl >= 0 {
				it.Expiration = fmt.Sprint(ttl)
			}
			m.add(t, s, it, max(rng.IntN(16)-12, 0), rng.IntN(4) == 0)
		case op < 55:
			n := 1 + rng.IntN(3)
			taken, err := s.Take(ctx, n, 1<<20, false)
			if err != nil || len(taken) != min(n, len(m.ready)) {
				t.Fatalf("took %d of %d with limit %d: %v", len(taken), len(m.ready), n, err)
			}
			for i, d := range taken {
				m.lock(t, m.ready[i], d)
			}
			m.ready = m.ready[len(taken):]
		case op < 80 && len(m.locked) > 0:
			i, verb := rng.IntN(len(m.locked)), mq.Ack+mq.Verb(rng.IntN(4))
			stale = append(stale, m.locked[i].token)
			_ = s.Settle(ctx, verb, stale)
			m.settle(i, verb)
		case op == 99:
			if n, _ := s.Purge(ctx); int(n) != len(m.ready) {
				t.Fatalf("purged %d, want %d", n, len(m.ready))
			}
			m.ready = nil
		default:
			time.Sleep(time.Millisecond)
			m.tick()
		}
		if dead := g.list(); !slices.Equal(dead, m.dead) { // before Counts, which would do the timer's work
			t.Fatalf("step %d: dead letters %v, want %v", step, dead, m.dead)
		}
		if c, _ := s.Counts(ctx); int(c.Ready) != len(m.ready) || int(c.Locked) != len(m.locked) {
			t.Fatalf("step %d: counts %d and %d, want %d and %d", step, c.Ready, c.Locked, len(m.ready), len(m.locked))
		}
	}
	if s.Close(); budget.Used() != 0 {
		t.Errorf("a closed store uses %d bytes", budget.Used())
	}
}

func TestForgottenQueuesLeaveRoom(t *testing.T) {
	const limit = 64 << 20
	budget := NewBudget(limit)
	for i := range 50 {
		s, _ := open(t, unlimited, budget)
		reports := 0
		s.cfg.OverBudget = func() { reports++ }
		var err error
		for err == nil {
			_, err = s.Add(mq.Arrival{Message: &mq.Message{Body: make([]byte, 16<<10)}}, false)
		}
		if reports != 1 {
			t.Fatalf("one refused message was reported %d times", reports)
		}
		if mq.RefusalOf(err) != mq.Full || s.held < smallQueue/2 || s.held > limit/2 || budget.Used() > limit {
			t.Fatalf("queue %d holds %d of %d bytes: %v", i, s.held, budget.Used(), err)
		}
	}
}

func TestTakeWaitsAndDeadLettersAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget, began := NewBudget(1<<20), time.Now()
		s, g := open(t, unlimited, budget)
		g.failures = 3
		_, _ = s.Add(mq.Arrival{Message: &mq.Message{Body: []byte("large")}, Delay: time.Hour}, true)
		taken, err := s.Take(t.Context(), 5, 1, true)
		if len(taken) != 1 || time.Since(began) != time.Hour {
			t.Fatalf("took %v after %s: %v", taken, time.Since(began), err)
		}
		_ = s.Settle(t.Context(), mq.Reject, []mq.Token{taken[0].Token})
		time.AfterFunc(time.Minute, s.Close)
		if _, err := s.Take(t.Context(), 1, 1, true); mq.RefusalOf(err) != mq.NotFound {
			t.Errorf("Take of a deleted queue: %v", err)
		}
		if dead := g.list(); len(dead) != 1 || budget.Used() != 0 {
			t.Errorf("dead letters %v, %d bytes in use", dead, budget.Used())
		}
	})
}
