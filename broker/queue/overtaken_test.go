package queue

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// The leader makes a Take by the state and the settings as it finds them. These tests alter both before the Take is
// applied.

func offsetsIn(messages []Message) (offsets []record.Offset) {
	for _, m := range messages {
		offsets = append(offsets, m.Offset)
	}
	return offsets
}

// TestTakeIsOvertaken puts each kind of event before each kind of Take. The queue then has exactly the messages that
// it would have if the worker had come a moment later.
func TestTakeIsOvertaken(t *testing.T) {
	queues := map[string]Settings{"plain": {}, "priorities": {Priorities: true}, "order": {Order: true},
		"FIFO": {Order: true, FIFO: true}}
	accept := func(m Message) Event { return &Settle{Items: []Item{{Offset: m.Offset, Turn: m.Turn, Verb: Accept}}} }
	events := map[string]func(had Message) (ev Event, gone []record.Offset){
		"seek":        func(Message) (Event, []record.Offset) { return &Seek{Anew: true}, nil },
		"forget":      func(Message) (Event, []record.Offset) { return &Forget{}, nil },
		"purge":       func(Message) (Event, []record.Offset) { return &Purge{UpTo: 3}, []record.Offset{0, 1, 2} },
		"late accept": func(m Message) (Event, []record.Offset) { return accept(m), []record.Offset{m.Offset} },
	}
	for queue, settings := range queues {
		for name, event := range events {
			for _, before := range []int{1, 3} { // the Take has new messages too, or only such that were given out before
				settings.Lock = time.Second
				withQueue(t, settings, func(t *testing.T, p *fakePartition) {
					p.sendKeyed(1, []byte("a"))
					p.sendKeyed(1, []byte("b"), record.Priority(9)) // it lies in the lane of the others
					p.sendKeyed(1, []byte("c"))
					ev, gone := event(p.take(before)[0])
					p.eventually("the locks end", func() bool { n, _, _ := p.service.Ready(""); return n == 3 })
					p.overtakeWith(ev)
					got := offsetsIn(slices.Concat(p.take(3), p.take(3)))
					if slices.Sort(got); !slices.Equal(got, slices.DeleteFunc([]record.Offset{0, 1, 2},
						func(o record.Offset) bool { return slices.Contains(gone, o) })) {
						t.Errorf("%s, %d given out, then %s: received %v, of which %v should be gone", queue, before, name, got, gone)
					}
				})
			}
		}
	}
}

// TestDeadLettersAreSwitchedOff while messages are being buried: each is in one of the two places.
func TestDeadLettersAreSwitchedOff(t *testing.T) {
	withQueue(t, Settings{Lock: time.Second, Deliveries: 1, DeadLetter: "dead"}, func(t *testing.T, p *fakePartition) {
		p.send(3)
		p.take(3)
		synctest.Wait()
		p.mu.Lock()
		p.sender = func() { p.alter(func(s *Settings) { s.DeadLetter, s.Deliveries = "", 0 }) }
		p.mu.Unlock()
		p.eventually("the messages are settled", func() bool { at, _ := p.service.Position(""); return at == 3 })
		synctest.Wait()
		if got := p.take(3); len(got)+len(p.dead()) != 3 {
			t.Errorf("the queue has %v, and there are %d dead letters", offsetsIn(got), len(p.dead()))
		}
	})
}

// TestPrioritiesAreSwitchedOff in a queue that never becomes empty: the new settings count for all new messages.
func TestPrioritiesAreSwitchedOff(t *testing.T) {
	same := record.HeaderField{Key: record.DedupHeader, Value: []byte("same")}
	for received, settings := range map[int]Settings{10: {Order: true}, 3: {Dedup: time.Hour}} {
		withQueue(t, Settings{Lock: time.Minute, Priorities: true}, func(t *testing.T, p *fakePartition) {
			p.send(3)
			p.settle(p.take(1)[0], Settlement{Item: Item{Verb: Accept}})
			synctest.Wait()
			p.alter(func(s *Settings) { s.Priorities, s.Order, s.Dedup = false, settings.Order, settings.Dedup })
			var got []record.Offset
			for i := range 10 {
				p.sendKeyed(1, []byte("k"), record.Priority(4+i%2), same)
				for _, m := range p.take(1) {
					got = append(got, m.Offset)
					p.settle(m, Settlement{Item: Item{Verb: Accept}})
				}
			}
			if len(got) != received || !slices.IsSorted(got) {
				t.Errorf("%+v: received %v", settings, got)
			}
		})
	}
}

// TestOwnExpiryWaitsForSettings: the queue may have a dead-letter topic by now. Other messages go on.
func TestOwnExpiryWaitsForSettings(t *testing.T) {
	withQueue(t, Settings{Lock: time.Hour}, func(t *testing.T, p *fakePartition) {
		p.alone.Store(true)
		p.sendWith(1, record.Expires(time.Now().Add(time.Second)))
		p.send(1)
		time.Sleep(2 * settingsAge) // virtual time: the message expires, and the settings become old
		if got := offsetsIn(p.take(2)); !slices.Equal(got, []record.Offset{1}) {
			t.Errorf("received %v", got)
		}
		synctest.Wait()
		p.alter(func(s *Settings) { s.DeadLetter = "dead" })
		p.alone.Store(false)
		p.eventually("there is one dead letter", func() bool { return len(p.dead()) == 1 })
	})
}
