package queue

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// awaited runs a test on a queue whose worker has done message 0, and waits for three more.
func awaited(t *testing.T, name string, settings Settings, test func(*testing.T, *fakePartition)) {
	t.Run(name, func(t *testing.T) {
		settings.Queue, settings.Lock = true, 30*time.Second
		withQueue(t, settings, func(t *testing.T, p *fakePartition) {
			p.send(1)
			p.takeAll("")
			p.service.Expect("", 3, 0)
			test(t, p)
		})
	})
}

// wantFirst has a worker take messages, which have to be first deliveries with the whole lock ahead of them.
func (p *fakePartition) wantFirst(lock time.Duration, want ...record.Offset) {
	p.t.Helper()
	got, err := p.service.Take(p.t.Context(), TakeRequest{Max: max(len(want), 1), MaxBytes: 1 << 20, Lock: lock})
	same := slices.EqualFunc(got, want, func(m Message, o record.Offset) bool {
		left := time.Until(time.UnixMilli(m.Until))
		first := m.Count == 1 && m.First == time.Now().UnixMilli()
		return m.Offset == o && len(m.Value) > 0 && first && left >= lock && left <= lock+stockLife
	})
	if err != nil || !same {
		p.t.Fatalf("got %+v, %v; want the messages %v for %v", got, err, want, lock)
	}
}

// TestOneWrite: a worker that waits gets messages without a command of their own, and keeps them under the next leader.
func TestOneWrite(t *testing.T) {
	awaited(t, "plain", Settings{}, func(t *testing.T, p *fakePartition) {
		before := p.proposed.Load()
		p.send(1)
		p.send(2)
		if n, _, _ := p.service.Ready(""); n != 3 {
			t.Errorf("%d messages are ready", n)
		}
		p.wantFirst(p.settings.Lock, 1, 2)
		p.wantFirst(p.settings.Lock, 3)
		if n := p.proposed.Load() - before; n != 0 {
			t.Errorf("it took %d commands", n)
		}
		p.fail()
		p.wantFirst(p.settings.Lock)
	})
}

// TestStockGoesBack: whatever happens before a worker fetches them, messages are given out at once and in order, and
// for the first time.
func TestStockGoesBack(t *testing.T) {
	for name, meanwhile := range map[string]func(*fakePartition){
		"nobody comes":   func(*fakePartition) { time.Sleep(time.Hour) },
		"another leader": (*fakePartition).fail,
		"another lock":   func(p *fakePartition) { p.alter(func(s *Settings) { s.Lock = time.Hour }) },
		"set back":       func(p *fakePartition) { _ = p.service.Seek(p.t.Context(), Attempt{}, "", 1, false) },
		"counted": func(p *fakePartition) {
			if c, err := p.service.Count(p.t.Context(), ""); err != nil || c != (Counts{Ready: 2, Oldest: 1}) {
				p.t.Errorf("%+v, %v", c, err)
			}
		},
	} {
		awaited(t, name, Settings{}, func(t *testing.T, p *fakePartition) {
			p.send(2)
			if n := p.service.inStock("", maxOffset); n != 2 {
				t.Fatalf("%d messages are in stock", n)
			}
			synctest.Wait()
			meanwhile(p)
			p.wantFirst(p.settings.Lock, 1, 2)
			p.wantFirst(p.settings.Lock)
		})
	}
	awaited(t, "purged", Settings{}, func(t *testing.T, p *fakePartition) {
		p.send(2)
		if err := p.service.Purge(t.Context(), Attempt{}, ""); err != nil {
			t.Fatal(err)
		}
		p.wantFirst(p.settings.Lock)
	})
}

// TestSlowStockKeepsItsPlace: a message that is locked with its batch goes before later ones, however long the batch
// takes to commit.
func TestSlowStockKeepsItsPlace(t *testing.T) {
	for _, commit := range []time.Duration{lingering - stockLife/2, 3 * lingering} {
		awaited(t, commit.String(), Settings{}, func(t *testing.T, p *fakePartition) {
			synctest.Wait()
			p.service.cfg.GiveBack = func(string, []Message) {} // a broker does this later, in the background
			p.service.Expect("", 3, UntilSettled)
			batch := p.store(time.Now().UnixMilli(), 1, nil, nil)
			h, _ := record.ParseHeader(batch)
			cmd, done := p.machine.Piggyback(h, batch)
			<-time.After(commit) // on the virtual clock
			done(p.apply(cmd))
			<-time.After(stockLife * 3 / 4)
			p.send(1)
			got, err := p.service.Take(t.Context(), TakeRequest{Max: 1, MaxBytes: 1 << 20, Lock: UntilSettled})
			if err != nil || len(got) != 1 || got[0].Offset != 1 {
				t.Errorf("got %+v, %v; want message 1", got, err)
			}
		})
	}
}

// TestMoreCustomersThanStock: the others get what is behind it.
func TestMoreCustomersThanStock(t *testing.T) {
	awaited(t, "plain", Settings{}, func(t *testing.T, p *fakePartition) {
		p.send(1)
		p.send(100)
		d := p.service.knownDesk("")
		first := &customer{TakeRequest: TakeRequest{Max: 1}, came: time.Now(), answer: make(chan served, 1)}
		synctest.Wait()
		d.mu.Lock()
		d.waiting = append(d.waiting, first) // without waking the desk: it serves both together
		d.mu.Unlock()
		p.wantFirst(p.settings.Lock, 2)
	})
}

// TestNotStocked: the leader has to choose among these messages, or nobody wants them.
func TestNotStocked(t *testing.T) {
	one := func(p *fakePartition) { p.send(1) }
	for name, c := range map[string]struct {
		Settings
		send func(*fakePartition)
	}{
		"order": {Settings{Order: true}, one}, "priorities": {Settings{Priorities: true}, one},
		"delay": {Settings{Delay: time.Hour}, one}, "dedup": {Settings{Dedup: time.Hour}, one},
		"expiry": {Settings{Expire: time.Hour}, one}, "older brokers": {Settings{NoStock: true}, one},
		"one delivery":  {Settings{Deliveries: 1}, one},
		"broker stops":  {send: func(p *fakePartition) { p.send(1); _ = p.service.ExpectNobody(p.t.Context()); p.send(1) }},
		"too many":      {send: func(p *fakePartition) { p.send(4) }},
		"behind others": {send: func(p *fakePartition) { p.send(4); p.send(1) }},
		"due":           {send: func(p *fakePartition) { p.sendWith(1, record.Due(time.Now().Add(time.Hour))) }},
		"expires":       {send: func(p *fakePartition) { p.sendWith(1, record.Expires(time.Now())) }},
		"long ago":      {send: func(p *fakePartition) { time.Sleep(time.Minute); p.send(1) }},
	} {
		awaited(t, name, c.Settings, func(t *testing.T, p *fakePartition) {
			c.send(p)
			if n := p.service.inStock("", maxOffset); n != 0 {
				t.Errorf("%d messages are in stock", n)
			}
		})
	}
}
