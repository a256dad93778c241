package server

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// transferFor holds one byte for a time, and reports whether that ended without an eviction.
func transferFor(t *testing.T, b *Budget, d time.Duration) bool {
	if b.Acquire(t.Context(), 1) != nil {
		return false
	}
	defer b.Release(1)
	closed := make(chan struct{})
	defer b.Evict(closeFunc(func() { close(closed) }), 3*time.Second)()
	select {
	case <-time.After(d):
		return true
	case <-closed:
	case <-t.Context().Done():
	}
	return false
}

func TestAClientPassesHundredsOfStalledOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(8)
		for range 300 {
			go transferFor(t, b, time.Hour)
		}
		time.Sleep(6 * time.Second)
		began := time.Now()
		if !transferFor(t, b, 10*time.Millisecond) || time.Since(began) > time.Second {
			t.Errorf("the client was evicted, or waited for %s", time.Since(began))
		}
		time.Sleep(14 * time.Second)
		b.shares.mu.Lock()
		defer b.shares.mu.Unlock()
		if b.waiters.Len() > 0 || b.shares.checking {
			t.Errorf("%d clients still wait; a timer runs: %t", b.waiters.Len(), b.shares.checking)
		}
	})
}

func TestAClientThatCameBeforeTheFirstEvictionPassesToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(8)
		for range 300 {
			go transferFor(t, b, time.Hour)
		}
		synctest.Wait()
		began := time.Now()
		served := transferFor(t, b, 10*time.Millisecond)
		if !served || time.Since(began) > 4*time.Second {
			t.Errorf("the client was evicted, or waited for %s", time.Since(began))
		}
	})
}

func TestSlowClientsEndARunOfEvictions(t *testing.T) {
	for _, ms := range []time.Duration{300, 450, 600, 950, 1000, 2000} {
		pause := ms * time.Millisecond
		t.Run(pause.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testSlowClients(t, pause) })
		})
	}
}

// testSlowClients has more clients than the Budget has room for, which stand still for a time in each transfer.
func testSlowClients(t *testing.T, pause time.Duration) {
	b := NewBudget(8)
	for range 40 {
		go transferFor(t, b, time.Hour)
	}
	synctest.Wait()
	began := time.Now()
	var late atomic.Int64
	var wg sync.WaitGroup
	for range 50 {
		wg.Go(func() {
			for time.Since(began) < 5*time.Minute {
				if !transferFor(t, b, pause) && time.Since(began) > time.Minute {
					late.Add(1)
				}
			}
		})
	}
	wg.Wait()
	if late.Load() > 0 {
		t.Errorf("%d transfers within their time were evicted long after the stalled clients", late.Load())
	}
}

// The transfers of these clients are too short for a run to evict them, so they do not prolong the others' wait.
func TestFastClientsDoNotEndARunOfEvictions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(8)
		b.evictions = evictionRun{count: 100, last: time.Now()}
		for range 50 {
			go transferFor(t, b, 300*time.Millisecond)
		}
		time.Sleep(5 * time.Second)
		b.shares.mu.Lock()
		defer b.shares.mu.Unlock()
		if b.evictions.count != 100 {
			t.Errorf("the run has %d evictions instead of 100", b.evictions.count)
		}
	})
}

func TestARunOfEvictionsSparesOtherUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(16)
		for range 1000 {
			go transferFor(t, b.ShareOf(greedy), time.Hour)
		}
		time.Sleep(5 * time.Second)
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				if !transferFor(t, b.ShareOf(neighbor), 2*time.Second) {
					t.Error("a transfer within its time was evicted")
				}
			})
		}
		wg.Wait()
	})
}

// closeHook is a socket whose Close calls a function.
type closeHook struct {
	net.Conn
	hook func()
}

func (c closeHook) Close() error {
	c.hook()
	return nil
}

// A request can hold parts of two pools. Its read fails, and its transfers end, before Close returns.
func TestEvictionFromOnePoolDoesNotEndTheRunOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(1)
		b.evictions = evictionRun{count: 100, last: time.Now()}
		c := &Conn{conns: &Conns{slots: make(chan struct{}, 1)}}
		c.conns.slots <- struct{}{}
		c.Conn = closeHook{hook: b.Evict(c, time.Hour)}
		b.shares.transfers.Front().Value.(*transfer).age = slowTransfer
		_ = c.Close()
		if b.evictions.count != 100 {
			t.Errorf("the run has %d evictions instead of 100", b.evictions.count)
		}
	})
}
