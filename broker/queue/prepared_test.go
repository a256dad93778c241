package queue

import (
	"encoding/hex"
	"testing"
	"time"
)

// Each case begins with two held messages, and restores the machine from its checkpoint after every event.
func TestTransactionalAcknowledgements(t *testing.T) {
	both, stale := []Item{{Offset: 0, Turn: 1}, {Offset: 1, Turn: 1}}, []Item{{Offset: 0, Turn: 1}, {Offset: 1, Turn: 2}}
	tx, other, single := Transaction{7, 3}, Transaction{8, 1}, Transaction{0, 99}
	prepare, commit, abort := &Prepare{tx, both}, &Resolve{tx, true}, &Resolve{tx, false}
	release := &Settle{Items: []Item{{0, 1, Release, 0, true}}}
	reject := &Settle{Items: []Item{{0, 1, Extend, pinRejected, true}}}
	for name, c := range map[string]struct {
		events     []Event
		last       Outcome // of the last Prepare
		open, held int
	}{
		"commit":               {[]Event{prepare, prepare, commit, commit}, Done, 0, 0},
		"abort":                {[]Event{prepare, abort, commit}, Done, 2, 2},
		"release waits":        {[]Event{prepare, release}, Done, 2, 2},
		"release, then commit": {[]Event{prepare, release, commit}, Done, 0, 0},
		"release, then abort":  {[]Event{prepare, release, abort}, Done, 2, 1},
		"reject, then abort":   {[]Event{prepare, reject, abort}, Done, 2, 1},
		"released before":      {[]Event{release, prepare, commit}, Lost, 2, 1},
		"rejected before":      {[]Event{reject, prepare, commit}, Lost, 2, 1},
		"stale":                {[]Event{&Prepare{tx, stale}, commit}, Lost, 2, 2},
		"old marker":           {[]Event{prepare, &Resolve{Transaction{7, 2}, true}}, Done, 2, 2},
		"second transaction":   {[]Event{prepare, &Prepare{other, both}, &Resolve{other, true}}, Early, 2, 2},
		"purged":               {[]Event{prepare, &Purge{UpTo: 1}, abort}, Done, 1, 1},
		"one phase, repeated":  {[]Event{&Prepare{single, both}, &Prepare{single, both}}, Done, 0, 0},
		"one phase, twice":     {[]Event{&Prepare{single, both}, &Prepare{Transaction{0, 5}, both}}, Lost, 0, 0},
		"one phase, stale":     {[]Event{&Prepare{single, stale}}, Lost, 2, 2},
	} {
		m, last, held := NewMachine(nil), Done, 0
		for _, ev := range append([]Event{&Take{UpTo: 2, Give: []Give{{0, pinHeld}, {1, pinHeld}}}}, c.events...) {
			if res := m.Apply(encoded(ev), time.UnixMilli(100), 1).([]Result); ev.kind() == kindPrepare {
				last = res[0].Outcomes[0]
			}
			b, _ := m.Checkpoint()
			if err := m.Restore(b); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		for _, one := range m.groups[""].open {
			if one.pinned() && !one.discarded() {
				held++
			}
		}
		if open := len(m.groups[""].open); last != c.last || open != c.open || held != c.held {
			t.Errorf("%s: outcome %d, %d open, %d held; want %d, %d, %d", name, last, open, held, c.last, c.open, c.held)
		}
	}
}

// A stored checkpoint has a prepared acknowledgement with a postponed release, and a one-phase commit.
func TestStoredTransactions(t *testing.T) {
	b, _ := hex.DecodeString("07010002010080a0b6cef7850201010164" + "010000" + "01000000" + "0000" + "00" +
		"01070364010001020001" + "0163")
	m := NewMachine(nil)
	if err := m.Restore(b); err != nil {
		t.Fatal(err)
	}
	res := m.Apply(encoded(&Prepare{Transaction{0, 99}, []Item{{Offset: 1, Turn: 1}}}, &Resolve{Transaction{7, 3}, false}),
		time.UnixMilli(200), 2).([]Result)
	if one := m.groups[""].open[0]; res[0].Outcomes[0] != Done || one.locked {
		t.Fatalf("outcome %d, message %+v", res[0].Outcomes[0], one)
	}
}
