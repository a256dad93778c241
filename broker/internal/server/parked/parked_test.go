package parked

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/buggify"
	"github.com/flotilla-log/flotilla/proto/record"
)

// replica has at most one watch.
type replica struct{ notify func() }

func (r *replica) NotifyChange(_ record.Offsets, notify func()) func() {
	r.notify = notify
	return func() { r.notify = nil }
}

// consumer has parked the partitions 0 to 2 at offset 5.
type consumer struct {
	Set[int]
	replicas [3]replica
	metadata chan struct{}
	news     <-chan struct{}
}

func newConsumer(t *testing.T) *consumer {
	c := &consumer{metadata: make(chan struct{})}
	t.Cleanup(c.Close)
	c.wantResumed(t)
	for i := range c.replicas {
		if !c.park(i) {
			t.Fatalf("partition %d is not parked", i)
		}
	}
	return c
}

func (c *consumer) result(i int) *api.FetchResult {
	return &api.FetchResult{Offsets: record.Offsets{HighWatermark: 5, Stable: 5}, Source: &c.replicas[i]}
}

func (c *consumer) park(i int) bool { return c.Park(i, Position{Offset: 5}, c.result(i), time.Now()) }

func (c *consumer) wantResumed(t *testing.T, want ...int) {
	t.Helper()
	var got []int
	got, c.news = c.Resume(func() <-chan struct{} { return c.metadata })
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Fatalf("resumed %v, want %v", got, want)
	}
}

func (c *consumer) wantNoWatch(t *testing.T) {
	t.Helper()
	if slices.ContainsFunc(c.replicas[:], func(r replica) bool { return r.notify != nil }) {
		t.Error("a replica still has a watch")
	}
}

func TestOnlyAChangedPartitionResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConsumer(t)
		c.wantResumed(t)
		c.replicas[1].notify()
		if len(c.news) != 1 || !c.Changed() {
			t.Error("the waiting fetch is not woken")
		}
		c.wantResumed(t, 1)
		c.replicas[2].notify()
		c.Remove(2)
		c.wantResumed(t)
	})
}

func TestAllPartitionsResume(t *testing.T) {
	for name, event := range map[string]func(*consumer){
		"the metadata changes": func(c *consumer) { close(c.metadata) },
		"it is time to look":   func(*consumer) { time.Sleep(recheckEvery) },
		"the consumer asks":    (*consumer).ResumeAll,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newConsumer(t)
				c.Remove(0)
				event(c)
				if c.park(0) {
					t.Error("a partition is parked by an outdated result")
				}
				c.wantResumed(t, 1, 2)
				c.wantNoWatch(t)
			})
		})
	}
}

func TestWatchesEndWithTheirConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent, closed := newConsumer(t), newConsumer(t)
		closed.Close()
		closed.wantNoWatch(t)
		closed.wantResumed(t, 0, 1, 2)
		if closed.park(0) {
			t.Error("a closed set parks")
		}
		time.Sleep(abandonedAfter)
		synctest.Wait()
		silent.wantNoWatch(t)
	})
}

func TestPartitionsWithWorkAreNotParked(t *testing.T) {
	t.Cleanup(buggify.Suspend())
	synctest.Test(t, func(t *testing.T) {
		c, now := newConsumer(t), time.Now()
		c.Remove(0)
		failed, followed := c.result(0), c.result(0)
		failed.Err, followed.Source = api.Errorf(api.CodeNotLeader, "elsewhere"), nil
		for name, parks := range map[string]bool{
			"behind":     c.Park(0, Position{Offset: 4}, c.result(0), now),
			"beyond":     c.Park(0, Position{Offset: 6}, c.result(0), now),
			"busy":       c.Park(0, Position{Offset: 5, LastNews: now.Add(-idleAfter / 2)}, c.result(0), now),
			"failed":     c.Park(0, Position{Offset: 5}, failed, now),
			"not leader": c.Park(0, Position{Offset: 5}, followed, now),
		} {
			if parks {
				t.Errorf("%s: the partition is parked", name)
			}
		}
	})
}
