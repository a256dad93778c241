package ownership

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

func (c *cluster) epoch() uint64 { return c.State().ObjectStore.Owner.Epoch }

// idleOwner returns brokers that own a store and have stopped renewing. The time is between two intervals.
func idleOwner(t *testing.T, stores ...objectstore.Store) *cluster {
	t.Helper()
	c := start(t, nil, stores...)
	want(t, c.fences[0].CheckWrite(t.Context()), nil)
	<-time.After(10*every + time.Second)
	before := c.epoch()
	<-time.After(5 * every)
	if c.epoch() != before {
		t.Fatal("the idle cluster keeps renewing")
	}
	return c
}

func TestIdleClusterSeldomRenews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objectstore.NewMemory(1)
		c := idleOwner(t, store, store, store)
		before := c.epoch()
		<-time.After(10 * idleIntervalsMax * every)
		if n := c.epoch() - before; n != 10 {
			t.Errorf("%d renewals, want 10", n)
		}
	})
}

// A copy of such a cluster may run a release that sends no challenge.
func TestOlderLevelRenewsAtEveryInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objectstore.NewMemory(1)
		s := *stoppedOwner(t, store)
		s.Level = feature.OwnerChallenges - 1
		c := start(t, &s, store, store, store)
		<-time.After(10*every + time.Second)
		before := c.epoch()
		<-time.After(100 * every)
		if n := c.epoch() - before; n != 100 {
			t.Errorf("%d renewals, want 100", n)
		}
		_, err := store.Stat(t.Context(), objectstore.ChallengeName("c"))
		want(t, err, objectstore.ErrNotFound)
	})
}

// faultyChallenge is a store that cannot read, or else cannot write, the challenge object.
type faultyChallenge struct {
	objectstore.Store
	unreadable bool
}

func (s faultyChallenge) Load(ctx context.Context, name string) ([]byte, objectstore.Version, error) {
	if s.unreadable && name == objectstore.ChallengeName("c") {
		return nil, "", objectstore.ErrInjected
	}
	return s.Store.Load(ctx, name)
}

func (s faultyChallenge) Replace(ctx context.Context, name string, data []byte, v objectstore.Version) error {
	if !s.unreadable && name == objectstore.ChallengeName("c") {
		return objectstore.ErrInjected
	}
	return s.Store.Replace(ctx, name, data, v)
}

func TestCloneOfAnIdleClusterIsFenced(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			t.Log("seed", seed)
			store, ctx := objectstore.NewMemory(seed), t.Context()
			original := idleOwner(t, store, store)
			store.SetFaults(objectstore.Faults{Delay: 1, DelayMax: every / 4})
			<-time.After(time.Duration(seed) * time.Second)
			clone := start(t, original.State(), store.Direct(), store.Direct())
			for range watchIntervals*every/time.Second + 1 {
				<-time.After(time.Second)
				if clone.fences[0].CheckDelete(ctx) == nil {
					t.Fatal("the clone has taken over")
				}
			}
			want(t, clone.fences[1].CheckWrite(ctx), objectstore.ErrFenced)
			want(t, original.fences[0].CheckDelete(ctx), nil)
		})
	}
}

func TestCloneWithoutAChallengeNeverTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, ctx := objectstore.NewMemory(1), t.Context()
		original := idleOwner(t, store)
		f := start(t, original.State(), faultyChallenge{Store: store}).fences[0]
		<-time.After(10*every + time.Second)
		want(t, f.CheckDelete(ctx), ErrUnconfirmed)
		want(t, f.Problem(), objectstore.ErrInjected)
		<-time.After(idleIntervalsMax * every)
		want(t, f.CheckDelete(ctx), objectstore.ErrFenced)
	})
}

func TestOwnerThatCannotReadChallengesKeepsRenewing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objectstore.NewMemory(1)
		original := start(t, nil, faultyChallenge{Store: store, unreadable: true})
		want(t, original.fences[0].CheckWrite(t.Context()), nil)
		<-time.After(10*every + time.Second)
		clone := start(t, original.State(), store)
		<-time.After(2*every + time.Second)
		want(t, clone.fences[0].CheckWrite(t.Context()), objectstore.ErrFenced)
	})
}

// The original has stopped, so only the token can show that the copy is out of date.
func TestCopyThatLacksAChangeIsFenced(t *testing.T) {
	changes := map[string]func(context.Context, *cluster, objectstore.Store) error{
		"upload": func(ctx context.Context, c *cluster, s objectstore.Store) error {
			return objectstore.Guard(s, c.fences[1]).Create(ctx, "c/a", strings.NewReader("a"), 1)
		},
		"replacement": func(ctx context.Context, c *cluster, s objectstore.Store) error {
			return objectstore.Guard(s, c.fences[0]).Replace(ctx, "c/a", nil, "")
		},
		"deletion": func(ctx context.Context, c *cluster, s objectstore.Store) error {
			return objectstore.Guard(s, c.fences[1]).Delete(ctx, "c/a")
		},
		"metadata": func(ctx context.Context, c *cluster, _ objectstore.Store) error {
			_, err := c.Propose(ctx, &metadata.SetLastBackup{TimeMs: 1})
			return err
		},
	}
	for name, change := range changes {
		for _, announced := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				t.Log(name, "after an announcement:", announced)
				store, ctx := objectstore.NewMemory(1), t.Context()
				c := idleOwner(t, store, store)
				if f := c.fences[0]; announced {
					want(t, f.announce(ctx, f.owner(), f.owner().Token), nil)
				}
				copied := c.State()
				want(t, change(ctx, c, store), nil)
				<-time.After(2 * every)
				c.stop()
				synctest.Wait()
				want(t, start(t, copied, store, store).fences[0].CheckWrite(ctx), objectstore.ErrFenced)
			})
		}
	}
}

// interruptedStore runs a function from its channel, if there is one, before it replaces an object.
type interruptedStore struct {
	objectstore.Store
	before chan func()
}

func (s interruptedStore) Replace(ctx context.Context, name string, data []byte, v objectstore.Version) error {
	select {
	case run := <-s.before:
		run()
	default:
	}
	return s.Store.Replace(ctx, name, data, v)
}

func TestCopyThatLacksAChangeDuringARenewalIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, ctx := interruptedStore{objectstore.NewMemory(1), make(chan func(), 1)}, t.Context()
		c, copies := idleOwner(t, store), make(chan *metadata.State, 1)
		store.before <- func() {
			copies <- c.State()
			if _, err := c.Propose(ctx, &metadata.SetLastBackup{TimeMs: 1}); err != nil {
				t.Error(err)
			}
		}
		copied := <-copies
		<-time.After(2*every + time.Second)
		c.stop()
		synctest.Wait()
		want(t, start(t, copied, store).fences[0].CheckWrite(ctx), objectstore.ErrFenced)
	})
}

func TestRestartedBrokerOfAnIdleClusterIsConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, ctx := objectstore.NewMemory(1), t.Context()
		restarted := New(idleOwner(t, store, store).fences[1].cfg)
		want(t, restarted.CheckDelete(ctx), ErrUnconfirmed)
		go restarted.Run(ctx)
		<-time.After(every)
		want(t, errors.Join(restarted.CheckDelete(ctx), restarted.CheckEvict()), nil)
	})
}
