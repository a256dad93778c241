package queue

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/proto/record"
)

// TestFinish: a worker fails with the first of three messages, and has finished the others. All come again, in order,
// whoever leads, and what was said about the others before does not count any more.
func TestFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, Order: true})
		defer func() { p.service.LeaderStop() }()
		p.sendKeyed(3, []byte("k"))
		take := func(want ...record.Offset) (items []Item) {
			t.Helper()
			got, err := p.service.Take(t.Context(), TakeRequest{Max: 10, MaxBytes: 1 << 20})
			var offsets []record.Offset
			for _, m := range got {
				if m.Count > 2 {
					t.Errorf("message %d was given out %d times", m.Offset, m.Count)
				}
				offsets, items = append(offsets, m.Offset), append(items, Item{Offset: m.Offset, Turn: m.Turn, Verb: Finish})
			}
			if err != nil || !slices.Equal(offsets, want) {
				t.Fatalf("got %v, %v; it should be %v", offsets, err, want)
			}
			return items
		}
		settle := func(want string, items ...Item) {
			t.Helper()
			var list []Settlement
			for _, it := range items {
				list = append(list, Settlement{Item: it})
			}
			if got, err := p.service.Settle(t.Context(), "", list); err != nil || fmt.Sprint(got) != want {
				t.Fatalf("%v, %v; it should be %s", got, err, want)
			}
		}
		first := take(0, 1, 2)
		settle("[0 0]", first[1], first[2])
		settle("[0]", first[1]) // again, as there was no answer
		p.fail()
		take()
		first[0].Verb = Release
		settle("[0]", first[0])
		second := take(0)
		settle("[1 1]", first[1], first[2])
		settle("[0]", second[0])
		third := take(1, 2)
		p.fail()
		settle("[0 0]", third[1], third[0])
		if c, err := p.service.Count(t.Context(), ""); err != nil || c != (Counts{Oldest: 3}) {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

// TestStrictFinishWaitsForItsTurn: a message of which it was said that it is settled never comes again.
func TestStrictFinishWaitsForItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, Order: true})
		defer func() { p.service.LeaderStop() }()
		p.sendKeyed(6, []byte("k"))
		got := p.take(6)
		finish := func(offsets []int, want ...Outcome) {
			t.Helper()
			var list []Settlement
			for _, o := range offsets {
				list = append(list, Settlement{Item: Item{Offset: got[o].Offset, Turn: got[o].Turn, Verb: Finish, Strict: true}})
			}
			if outcomes, err := p.service.Settle(t.Context(), "", list); err != nil || !slices.Equal(outcomes, want) {
				t.Fatalf("%v: %v, %v; it should be %v", offsets, outcomes, err, want)
			}
		}
		finish([]int{1}, Early)
		finish([]int{3, 1, 0}, Early, Done, Done)
		p.settle(got[2], Settlement{Item: Item{Verb: Extend, Ms: commandMargin / 2}})
		finish([]int{2, 3}, Done, Early) // the first of them might have come too late
		p.settle(got[3], Settlement{Item: Item{Verb: Release}})
		finish([]int{3, 4}, Lost, Early)
		if c, err := p.service.Count(t.Context(), ""); err != nil || c.Oldest != 3 || c.Locked != 2 {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

// TestFinishBehindDeadLetter: a message that nobody gets again does not bring back those that were finished behind it.
func TestFinishBehindDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, Order: true, Deliveries: 1, DeadLetter: "dead"})
		defer func() { p.service.LeaderStop() }()
		p.sendKeyed(2, []byte("k"))
		got := p.take(2)
		p.settle(got[1], Settlement{Item: Item{Verb: Finish}})
		p.refuseDead(errors.New("no leader"))
		p.settle(got[0], Settlement{Item: Item{Verb: Release}})
		time.Sleep(time.Minute)
		p.refuseDead(nil)
		time.Sleep(time.Minute)
		if again := p.take(2); len(again) > 0 || len(p.dead()) != 1 {
			t.Errorf("%d dead letters; given out again: %+v", len(p.dead()), again)
		}
		if c, err := p.service.Count(t.Context(), ""); err != nil || c != (Counts{Oldest: 2}) {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

// TestFinishAfterReturn: a worker finishes a message that the broker has returned, as it seemed not to have arrived.
// When that message has to come again, it has not been given out four billion times.
func TestFinishAfterReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFake(t, Settings{Lock: time.Minute, Order: true, Deliveries: 5, DeadLetter: "dead"})
		defer func() { p.service.LeaderStop() }()
		p.sendKeyed(2, []byte("k"))
		got := p.take(2)
		finish := Settlement{Item: Item{Verb: Finish}}
		p.settle(got[1], Settlement{Item: Item{Verb: Return}})
		p.settle(got[1], finish)
		p.settle(got[0], Settlement{Item: Item{Verb: Release}})
		p.settle(p.expect(2, 0)[0], finish)
		p.fail()
		if again := p.expect(2, 1); again[0].Count != 1 {
			t.Errorf("it is delivery %d", again[0].Count)
		}
	})
}
