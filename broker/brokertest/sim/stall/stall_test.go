package stall

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestExclusion: the locks hold while the clock goes on.
func TestExclusion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m RWMutex
		var wg sync.WaitGroup
		began := time.Now()
		hold := func(lock, unlock func(), from time.Duration) {
			wg.Go(func() {
				if lock(); time.Since(began) != from {
					t.Errorf("locked after %v, want %v", time.Since(began), from)
				}
				time.Sleep(time.Second)
				unlock()
			})
			synctest.Wait()
		}
		hold(m.RLock, m.RUnlock, 0)
		hold(m.RLock, m.RUnlock, 0)
		if m.TryLock() {
			t.Error("locked beside readers")
		}
		hold(m.Lock, m.Unlock, time.Second)
		hold(m.RLock, m.RUnlock, 2*time.Second) // not before the writer that waits
		if wg.Wait(); !m.TryLock() {
			t.Error("not free in the end")
		}
	})
}

// TestPlaces: a place is slow with some seeds, and the report names the line that locks.
func TestPlaces(t *testing.T) {
	defer func() { run.places = nil }()
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		slow := func(seed uint64) bool {
			Begin(seed)
			began := time.Now()
			for range 100 {
				m.Lock()
				runtime.Gosched()
				m.Unlock()
			}
			ours := strings.Contains(fmt.Sprint(Report()), "stall/stall_test.go:")
			if took := time.Since(began); ours != (took > 0) {
				t.Errorf("seed %d: %v, and the report is %q", seed, took, Report())
			}
			return ours
		}
		n := 0
		for seed := range uint64(200) {
			if slow(seed) {
				n++
			}
		}
		if n == 0 || n > 100 {
			t.Errorf("slow with %d of 200 seeds", n)
		}
	})
}
