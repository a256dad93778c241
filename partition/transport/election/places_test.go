package election

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// Of a broker's many groups that have lost their leader, only as many stand for election as there are places, and all
// get a leader.
func TestElectionsWaitForAPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups, places = 20, 2
		p := NewPlaces(places)
		var worlds []*world
		for range groups {
			w := newWorld(t, 3)
			for _, r := range w.replicas[1:] {
				r.elector.places = p
			}
			worlds = append(worlds, w)
		}
		time.Sleep(time.Second)
		for _, w := range worlds {
			w.set(func() { w.replicas[1].lose = true }) // so that its place is taken for a while
			w.kill(0, 1, 2)
		}
		time.Sleep(Stagger / 2)
		standing := 0
		for _, w := range worlds {
			standing += w.campaigns()
		}
		if standing != places {
			t.Errorf("%d groups stand for election at once, and there are %d places", standing, places)
		}
		for _, w := range worlds {
			w.set(func() { w.replicas[1].lose = false })
		}
		time.Sleep(30 * time.Second)
		for i, w := range worlds {
			if got := w.leaders(); got[1] == "0" || got[1] != got[2] {
				w.story(t)
				t.Fatalf("group %d has leaders %v", i, got)
			}
		}
	})
}

// The last voter of a group to open its replica finds that the one with the first claim has asked in vain before: that
// one stands now.
func TestFirstInLineInsists(t *testing.T) {
	run(t, 3, func(t *testing.T, w *world) {
		w.set(func() {
			for _, r := range w.replicas {
				r.leader, r.state = "", raft.Follower
			}
			w.replicas[1].dead, w.replicas[2].dead = true, true
		})
		w.replicas[0].elector.Consider()
		time.Sleep(10 * time.Second)
		w.set(func() { w.replicas[1].dead, w.replicas[2].dead = false, false })
		w.replicas[2].elector.begin(nil, 0, 0)
		leadersWithin(t, w, 3*Stagger, "0", "0", "0")
	})
}

// restart closes all replicas, as after a stop of all brokers.
func (w *world) restart() {
	w.set(func() {
		for _, r := range w.replicas {
			r.leader, r.state, r.closed = "", raft.Follower, true
		}
	})
}

// open opens a replica, which hears of its leader if there is one.
func (w *world) open(i int) {
	w.set(func() {
		w.replicas[i].closed = false
		for _, r := range w.replicas {
			if r.state == raft.Leader {
				w.replicas[i].leader, w.replicas[i].term = r.server.Address, r.term
			}
		}
	})
	w.replicas[i].elector.open(openPause)
}

// After a restart of all brokers the first voter leads, whichever replica is open first, and there is one election.
func TestFirstInLineLeadsAfterARestart(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		run(t, 3, func(t *testing.T, w *world) {
			w.restart()
			for _, i := range order {
				w.open(i)
				time.Sleep(firstOpens / 4)
			}
			leadersWithin(t, w, 2*vacancy, "0", "0", "0")
			time.Sleep(10 * time.Second)
			if n := w.campaigns(); n != 1 {
				w.story(t)
				t.Errorf("opened in the order %v: %d elections", order, n)
			}
		})
	}
}

// The others do not wait for ever for a first voter that does not open its replica, nor for one that lacks entries.
func TestFirstInLineIsLate(t *testing.T) {
	run(t, 3, func(t *testing.T, w *world) {
		w.restart()
		w.open(1)
		w.open(2)
		time.Sleep(firstOpens - 10*time.Millisecond)
		wantLeaders(t, w, "", "", "")
		leadersWithin(t, w, 4*Stagger, "", "1", "1")
	})
	run(t, 3, func(t *testing.T, w *world) {
		w.restart()
		w.set(func() { w.replicas[0].last = position{9, 1} })
		for i := range w.replicas {
			w.open(i)
		}
		leadersWithin(t, w, 2*vacancy, "1", "1", "1")
	})
}

// The others leave the field to a first voter that is open and waits for a place, but not for ever.
func TestFirstInLineWaitsForAPlace(t *testing.T) {
	for _, free := range []bool{true, false} {
		run(t, 3, func(t *testing.T, w *world) {
			p := NewPlaces(1)
			p.take(nil)
			w.restart()
			w.replicas[0].elector.places = p
			for i := range w.replicas {
				w.open(i)
			}
			time.Sleep(3 * firstOpens)
			wantLeaders(t, w, "", "", "")
			if free {
				p.give()
				leadersWithin(t, w, 2*vacancy, "0", "0", "0")
			} else {
				leadersWithin(t, w, firstWaits*firstOpens, "1", "1", "1")
			}
		})
	}
}

// While many groups elect leaders, nobody asks a first voter that will stand anyway. One with a shorter log does not
// lead for that, and one that opens long before the others is reminded.
func TestFirstInLineInACrowd(t *testing.T) {
	crowded := func(w *world) {
		p := NewPlaces(4)
		p.take(nil)
		p.take(nil)
		for _, r := range w.replicas {
			r.elector.places = p
		}
		w.restart()
	}
	run(t, 3, func(t *testing.T, w *world) {
		crowded(w)
		for _, i := range []int{1, 2, 0} {
			w.open(i)
		}
		leadersWithin(t, w, 2*vacancy, "0", "0", "0")
		w.set(func() {
			if n := w.replicas[0].asked; n > 0 {
				t.Errorf("the first voter was asked %d times", n)
			}
		})
	})
	run(t, 3, func(t *testing.T, w *world) {
		crowded(w)
		w.set(func() { w.replicas[0].last = position{9, 1} })
		for i := range w.replicas {
			w.open(i)
		}
		leadersWithin(t, w, 2*vacancy, "1", "1", "1")
	})
	run(t, 3, func(t *testing.T, w *world) {
		crowded(w)
		w.open(0)
		time.Sleep(time.Minute)
		w.open(1)
		w.open(2)
		leadersWithin(t, w, firstOpens+vacancy, "0", "0", "0")
	})
}

// A broker that stops does not stand for election.
func TestClosedPlaces(t *testing.T) {
	run(t, 3, func(t *testing.T, w *world) {
		p := NewPlaces(1)
		w.replicas[1].elector.places = p
		p.Close()
		w.kill(0, 1, 2)
		leadersWithin(t, w, time.Second, "0", "2", "2")
	})
}

// TestBusyGroupsGoFirst: of the groups that lose their leaders with one broker, the quiet ones wait a moment.
func TestBusyGroupsGoFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		places, quiet, busy := NewPlaces(2), newWorld(t, 3), newWorld(t, 3)
		for _, w := range []*world{quiet, busy} {
			for _, r := range w.replicas {
				r.elector.places, r.quiet = places, w == quiet
			}
			w.kill(0, 1, 2)
		}
		time.Sleep(Stagger / 2)
		if q, b := quiet.leaders()[1], busy.leaders()[1]; q != "0" || b != "1" {
			t.Errorf("at first %s leads the quiet group, and %s the busy one", q, b)
		}
		time.Sleep(Stagger)
		if q := quiet.leaders()[1]; q != "1" {
			t.Errorf("later %s leads the quiet group", q)
		}
	})
}
