package transport

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestOnlyALeaderWithoutProgressIsStalled(t *testing.T) {
	const every = 500 * time.Millisecond
	for name, tc := range map[string]struct {
		claims int
		apart  time.Duration
		commit func(claim int) uint64
		want   bool
	}{
		"no progress":                 {12, every, func(int) uint64 { return 5 }, true},
		"not for long":                {9, every, func(int) uint64 { return 5 }, false},
		"slow progress":               {99, every, func(claim int) uint64 { return uint64(claim / 8) }, false},
		"nothing to commit":           {99, every, func(int) uint64 { return 100 }, false},
		"a paused broker":             {3, time.Minute, func(int) uint64 { return 5 }, false},
		"claims that arrive together": {99, 0, func(int) uint64 { return 5 }, false},
	} {
		u, now := uncommitted{term: 2, stored: 100}, time.Duration(0)
		for i := range tc.claims {
			now += tc.apart
			u.claimed(2, tc.commit(i), now)
		}
		if got := u.stalled(2, now, uncommittedMin, every); got != tc.want || u.stalled(3, now, uncommittedMin, every) {
			t.Errorf("%s: stalled is %v", name, got)
		}
	}
}

func TestAFollowerOnASaturatedDiskWaitsLongerForCommits(t *testing.T) {
	const lasting = 8 // flushes before the leader's entry, which go on afterwards
	for name, tc := range map[string]struct {
		flushes          int
		flush, ago, want time.Duration
	}{
		"a fast disk":               {lasting, 10 * time.Millisecond, 0, 5 * time.Second},
		"a busy disk":               {lasting, 600 * time.Millisecond, 0, 5 * time.Second},
		"one long pause":            {1, 10 * time.Second, 0, 5 * time.Second},
		"three pauses":              {3, 3 * time.Second, 0, 5 * time.Second},
		"a saturated disk":          {lasting, 1500 * time.Millisecond, 0, 12 * time.Second},
		"a disk that has recovered": {5, 3 * time.Second, 8 * time.Second, 5 * time.Second},
		"a very slow disk":          {lasting, 3900 * time.Millisecond, 0, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tr, err := New(Config{Local: "2", Listener: make(pipeListener), Resolve: newFleet(t).resolve})
				if err != nil {
					t.Fatal(err)
				}
				defer tr.Close()
				tr.DeposeStalledLeaders(true)
				g, err := tr.Group(1, GroupOptions{ServerID: "2", Flush: func(uint64) error { time.Sleep(tc.flush); return nil }})
				if err != nil {
					t.Fatal(err)
				}
				g.SetClaimant(&claimant{term: 5, leader: "1", commit: 7})
				for range tc.flushes {
					_ = g.flush(8)
				}
				time.Sleep(tc.ago)
				var load sync.WaitGroup
				defer load.Wait()
				if tc.flushes == lasting {
					load.Go(func() {
						for range 2 * lasting {
							_ = g.flush(8)
						}
					})
				}
				g.acknowledged(&raft.AppendEntriesRequest{Term: 5, PrevLogEntry: 7, Entries: []*raft.Log{{Index: 8, Term: 5}}})
				claim := func() { tr.answerClaim("1", 1, serverHash("2"), 5, 7) }
				began := time.Now()
				for claim(); !g.Disowned("1", 5); claim() {
					if time.Since(began) > time.Minute {
						t.Fatal("the leader is never replaced")
					}
					time.Sleep(tr.cfg.ClaimEvery)
				}
				if got := time.Since(began); got < tc.want || got > tc.want+tr.cfg.ClaimEvery {
					t.Errorf("the leader is replaced after %v, want %v", got, tc.want)
				}
				if got := g.whyDisowned("1", 5); got != ReasonUncommitted {
					t.Errorf("the reason is %q", got)
				}
			})
		})
	}
}
