package queue

import (
	"errors"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

// takesAfter advances the virtual clock, and expects a receive to get n messages.
func (p *fakePartition) takesAfter(d time.Duration, n int) []Message {
	p.t.Helper()
	time.Sleep(d)
	got := p.take(10)
	if len(got) != n {
		p.t.Fatalf("received %d messages, want %d", len(got), n)
	}
	return got
}

var onReceive = Settings{Queue: true, Lock: time.Second, Deliveries: 1, DeadLetter: "dead", DeadOnReceive: true}

func TestOnlyAReceiveMakesDeadLetters(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		s := onReceive
		s.Order, s.FIFO = fifo, fifo
		withQueue(t, s, func(t *testing.T, p *fakePartition) {
			p.sendKeyed(2, []byte("k"))
			got := p.takesAfter(0, 2)
			time.Sleep(time.Minute)
			p.fail()
			c, err := p.service.Count(t.Context(), "")
			time.Sleep(time.Minute)
			if n, _, _ := p.service.Ready(""); err != nil || c.Ready != 2 || n == 0 || len(p.dead()) > 0 {
				t.Fatalf("%+v, %v; %d ready, %d dead letters", c, err, n, len(p.dead()))
			}
			p.settle(got[0], Settlement{Item: Item{Verb: Accept}})
			p.sendKeyed(1, []byte("k"))
			next := p.takesAfter(0, 1)[0]
			time.Sleep(time.Minute)
			if dead := p.dead(); next.Offset != 2 || len(dead) != 1 || dead[0].Record.Offset != 1 || dead[0].Count != 1 {
				t.Fatalf("received offset %d; dead letters: %+v", next.Offset, dead)
			}
		})
	}
}

// A waiting receive would spin if a message stayed ready while its dead letter cannot be written.
func TestRefusedDeadLetterIsNotReady(t *testing.T) {
	withQueue(t, onReceive, func(t *testing.T, p *fakePartition) {
		p.refuseDead(errors.New("no leader"))
		p.send(1)
		p.takesAfter(0, 1)
		p.takesAfter(time.Minute, 0)
		if n, _, err := p.service.Ready(""); n != 0 || err != nil {
			t.Fatalf("%d ready, %v", n, err)
		}
		p.refuseDead(nil)
		p.eventually("a dead letter", func() bool { return len(p.dead()) == 1 })
	})
}

func TestBackoffAfterExpiredLock(t *testing.T) {
	for _, order := range []bool{false, true} {
		s := Settings{Lock: 10 * time.Second, Backoff: 12 * time.Second, BackoffMax: 30 * time.Second, LapseBackoff: true,
			Order: order, Deliveries: 4, DeadLetter: "dead"}
		withQueue(t, s, func(t *testing.T, p *fakePartition) {
			p.sendKeyed(2, []byte("k"))
			p.takesAfter(0, 2)
			for _, wait := range []time.Duration{22 * time.Second, 34 * time.Second} {
				p.takesAfter(wait-time.Millisecond, 0)
				p.fail()
				p.takesAfter(0, 0)
				p.takesAfter(time.Millisecond, 2)
			}
			p.takesAfter(40*time.Second, 2) // the backoff runs while nobody receives
			p.takesAfter(s.Lock+2*tendEvery, 0)
			if len(p.dead()) != 2 {
				t.Errorf("%d dead letters after the last lock, want 2", len(p.dead()))
			}
		})
	}
}

var lapsing = Settings{Lock: time.Second, Backoff: time.Minute, BackoffMax: time.Minute, LapseBackoff: true,
	Order: true}

func TestLapseSparesAnExtendedLock(t *testing.T) {
	withQueue(t, lapsing, func(t *testing.T, p *fakePartition) {
		p.send(1)
		m := p.takesAfter(0, 1)[0]
		time.Sleep(5 * time.Second)
		p.overtakeWith(&Settle{Items: []Item{{Turn: m.Turn, Verb: Extend, Ms: 5000}}})
		p.takesAfter(0, 0)
		if got := p.settle(m, Settlement{Item: Item{Verb: Accept, Strict: true}}); got != Done {
			t.Errorf("the accept came to %d", got)
		}
	})
}

func TestLockExpiresDuringALapse(t *testing.T) {
	withQueue(t, lapsing, func(_ *testing.T, p *fakePartition) {
		p.send(1)
		p.sendKeyed(2, []byte("k"))
		m := p.take(2)[1]
		p.settle(m, Settlement{Item: Item{Verb: Extend, Ms: 60_000}})
		time.Sleep(5 * time.Second)
		p.overtakeWith(&Settle{Items: []Item{{Offset: m.Offset, Turn: m.Turn, Verb: Extend}}})
		p.takesAfter(0, 0)
		p.takesAfter(time.Minute, 3)
	})
}

func TestDelayAsSent(t *testing.T) {
	withQueue(t, Settings{Lock: time.Hour, Delay: time.Minute, SentDelay: true}, func(_ *testing.T, p *fakePartition) {
		for _, ms := range []string{"0", "120000", "-1", "soon", "9223372036854775807"} {
			p.sendWith(1, record.HeaderField{Key: api.DelayHeader, Value: []byte(ms)})
		}
		p.send(1)
		p.takesAfter(0, 1)
		p.takesAfter(time.Minute, 4)
		p.takesAfter(time.Minute, 1)
	})
}

// TestStoredLapse pins the bytes that feature level 9 writes.
func TestStoredLapse(t *testing.T) {
	const stored = "\xc1\x01\x02\x07\x00\x01\x03\x01\x07\x64\x00"
	if got := encoded(&Settle{Items: []Item{{Offset: 3, Turn: 1, Verb: Lapse, Ms: 100}}}); string(got) != stored {
		t.Errorf("encoded as %x", got)
	}
	m := NewMachine(nil)
	m.Apply(encoded(&Take{UpTo: 9, Give: []Give{{3, 10_000}}}), time.UnixMilli(100), 1) // locked until 10,100
	for range 2 {
		m.Apply([]byte(stored), time.UnixMilli(20_000), 2)
		if got := m.groups[""].open[3]; got.locked || got.free != 10_200 {
			t.Errorf("%+v", got)
		}
	}
}
