package transport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func newDurability(voters ...raft.ServerID) *durability {
	d := &durability{lagMax: defaultLeaderLag}
	d.changed.L = &d.mu
	d.setVoters(1, "0", voters)
	return d
}

// Server 0 leads, and may be no voter. Answers are released as far as its disk or a majority of others has come.
func TestReleasedAnswersMatchTheDisks(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var voters []raft.ServerID
		for i := range 7 {
			if rng.IntN(3) > 0 {
				voters = append(voters, raft.ServerID(fmt.Sprint(i)))
			}
		}
		d, disks := newDurability(voters...), map[raft.ServerID]uint64{}
		var sent, flushing uint64
		for range 100 {
			switch n := rng.IntN(20); {
			case n < 5:
				sent += 1 + rng.Uint64N(3)
				begin := d.noteSent(1, sent, 0)
				if begin != (flushing == 0) {
					t.Fatalf("seed %d: begin is %t during a flush to %d", seed, begin, flushing)
				}
				if begin {
					flushing = sent
				}
			case n == 5 && flushing != 0:
				disks["0"] = flushing
				flushing = d.noteFlushed(1, 0)
			default:
				id, index := raft.ServerID(fmt.Sprint(1+rng.IntN(6))), sent-rng.Uint64N(min(sent, 4)+1)
				disks[id] = max(disks[id], index)
				d.noteAnswer(1, id, index, 0)
			}
			want := disks["0"]
			for want > 0 && 2*copiesOf(want+1, voters, disks) > len(voters) {
				want++
			}
			if d.released != want || flushing == 0 && disks["0"] != sent {
				t.Fatalf("seed %d: released %d of %d, want %d; voters %v, disks %v", seed, d.released, sent, want, voters, disks)
			}
		}
	}
}

func copiesOf(index uint64, voters []raft.ServerID, disks map[raft.ServerID]uint64) (n int) {
	for _, id := range voters {
		if disks[id] >= index {
			n++
		}
	}
	return n
}

func (d *durability) replicate(term, index uint64, now time.Duration) {
	d.noteSent(term, index, now)
	d.noteAnswer(term, "1", index, now)
	d.noteAnswer(term, "2", index, now)
}

func TestLeaderLagIsBounded(t *testing.T) {
	d := newDurability("0", "1", "2")
	expect := func(when string, want uint64) {
		t.Helper()
		if d.released != want {
			t.Fatalf("released %d %s, want %d", d.released, when, want)
		}
	}
	d.replicate(1, 1, 0)
	expect("before the first sync of the term", 0)
	d.noteFlushed(1, 0)
	d.replicate(1, 2, 0)
	d.replicate(1, 3, defaultLeaderLag-1)
	d.replicate(1, 4, defaultLeaderLag)
	expect("at the limit", 3)
	d.noteFlushed(1, defaultLeaderLag)
	expect("after entry 2 was synced", 4)
	d.replicate(1, 5, 2*defaultLeaderLag-1)
	expect("when entry 3 has waited too long", 4)
}

func TestOnlyCurrentVotersAndTermsCount(t *testing.T) {
	d := newDurability("0", "1", "2")
	d.replicate(1, 5, 0)
	d.noteFlushed(1, 0)
	d.setVoters(1, "0", nil)
	d.replicate(1, 6, 0)
	if d.released != 5 {
		t.Errorf("released %d without voters, want 5", d.released)
	}
	d.setVoters(3, "0", []raft.ServerID{"0", "1", "2"})
	d.noteSent(3, 4, 0)
	d.replicate(1, 7, 0)
	d.noteFlushed(1, 0)
	if d.released != 0 {
		t.Errorf("an earlier term has released %d", d.released)
	}
	if err := d.await(1, 6); !errors.Is(err, raft.ErrLeadershipLost) {
		t.Errorf("a sender of the earlier term got %v", err)
	}
	d.fail(errStopped)
	if err := d.await(3, 4); err != errStopped {
		t.Errorf("a sender of a closed group got %v", err)
	}
}
