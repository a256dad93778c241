package ownership

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// The tests run on a virtual clock.
const every = 10 * time.Second

var faults = objectstore.Faults{Unavailable: .1, Truncate: .1, LoseResponse: .3, Delay: .5, DelayMax: every / 2}

// cluster applies commands to one state for all of its brokers.
type cluster struct {
	mu       sync.Mutex
	state    atomic.Pointer[metadata.State]
	changed  *wake.Notifier
	network  *objectstore.Injector
	leaders  atomic.Int32 // a bit for each broker that takes itself for the controller
	fences   []*Fence
	backedUp sync.Map
	adopted  atomic.Int32
	stop     func()
}

type node struct {
	*cluster
	id int
}

func (n node) IsLeader() bool                 { return n.leaders.Load()>>n.id&1 == 1 }
func (c *cluster) State() *metadata.State     { return c.state.Load() }
func (c *cluster) Changed() <-chan struct{}   { return c.changed.Wait() }
func (c *cluster) Sync(context.Context) error { return nil }

func (c *cluster) Propose(ctx context.Context, cmd metadata.Command) (metadata.Result, error) {
	fault, err := c.network.Admit(ctx)
	if err != nil {
		return metadata.Result{}, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	next, result, err := metadata.Apply(c.State(), c.State().Version+1, cmd)
	c.state.Store(next)
	c.changed.Notify()
	if fault.LoseResponse {
		err = objectstore.ErrInjected
	}
	return result, err
}

func (c *cluster) adopt() error {
	c.adopted.Add(1)
	return nil
}

func (c *cluster) referenced(context.Context) (func(string) bool, error) {
	return func(name string) bool { _, ok := c.backedUp.Load(name); return ok }, nil
}

// start runs one broker for each store, on a state or as a new cluster.
func start(t *testing.T, s *metadata.State, stores ...objectstore.Store) *cluster {
	return startCopies(t, s, 0, stores...)
}

// startCopies is start with the first brokers on copied data directories.
func startCopies(t *testing.T, s *metadata.State, copies int, stores ...objectstore.Store) *cluster {
	if s == nil {
		s = metadata.NewState()
		s.ClusterID, s.Level = "c", feature.OwnerChallenges
		for id := range api.BrokerID(len(stores)) {
			s.Brokers[id] = &metadata.Broker{ID: id, Incarnation: "i"}
		}
	}
	ctx, stop := context.WithCancel(t.Context())
	c := &cluster{changed: wake.NewNotifier(), network: objectstore.NewInjector(1), stop: stop}
	c.state.Store(s)
	c.leaders.Store(1)
	for id, store := range stores {
		f := New(Config{ID: api.BrokerID(id), Incarnation: "i", Metadata: node{c, id}, Store: store, Every: every,
			Logger: hclog.NewNullLogger(), Copied: id < copies, Adopt: c.adopt})
		c.fences = append(c.fences, f)
		go f.Run(ctx)
		go f.Sweep(ctx, c.referenced)
	}
	synctest.Wait()
	return c
}

func want(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("got error %v, want %v", err, target)
	}
}

func TestUnusedStoreCostsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := objectstore.NewMemory(1)
		c := start(t, nil, store, nil)
		time.Sleep(time.Hour)
		if store.Requests() != 0 || c.State().Version != 0 {
			t.Errorf("%d requests, %d commands", store.Requests(), c.State().Version)
		}
	})
}

func TestCloneNeverDeletes(t *testing.T) {
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) {
			t.Log("seed", seed)
			store, ctx := objectstore.NewMemory(seed), t.Context()
			original := start(t, nil, store, store)
			want(t, original.fences[1].CheckDelete(ctx), nil)
			store.SetFaults(objectstore.Faults{Delay: 1, DelayMax: every / 4, LoseResponse: .2})
			time.Sleep(time.Duration(seed) * time.Second) // some copies are made during a renewal
			// An original that keeps losing responses can miss three intervals, and then looks as if it had stopped.
			store.SetFaults(objectstore.Faults{Delay: 1, DelayMax: every / 4})
			clone := start(t, original.State(), store.Direct(), store.Direct())
			for range 100 {
				if time.Sleep(time.Second); clone.fences[0].CheckDelete(ctx) == nil || original.fences[0].Fenced() {
					t.Fatal("the clone has taken over")
				}
			}
			want(t, clone.fences[1].CheckWrite(ctx), objectstore.ErrFenced)
			want(t, clone.fences[1].CheckEvict(), objectstore.ErrFenced)
		})
	}
}

// A copy that was made during a renewal also knows the next token, so it must wait for the one after that.
func TestCloneWatchesAgainAfterTheAnnouncedToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, ctx := objectstore.NewMemory(1), t.Context()
		original := start(t, nil, store)
		f := original.fences[0]
		want(t, f.CheckWrite(ctx), nil)
		synctest.Wait() // for the end of a renewal
		original.stop()
		synctest.Wait()
		want(t, f.announce(ctx, f.owner(), f.owner().Token), nil)

		clone := start(t, original.State(), store)
		<-time.After(3 * every / 2)
		seen, err := f.observe(ctx)
		want(t, err, nil)
		want(t, f.complete(ctx, seen), nil)
		<-time.After(watchIntervals * every)
		want(t, clone.fences[0].CheckDelete(ctx), ErrUnconfirmed)
		<-time.After(every) // The original has stopped, so the copy takes over.
		want(t, clone.fences[0].CheckDelete(ctx), nil)
	})
}

func TestClusterNeverFencesItself(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			store, random := objectstore.NewMemory(seed), rand.New(rand.NewPCG(seed, 1))
			store.SetFaults(faults)
			c := start(t, nil, store, store, store)
			for range 300 {
				if random.IntN(60) == 0 {
					c.stop()
					synctest.Wait()
					c = start(t, c.State(), store, store, store)
				}
				c.network.SetFaults(faults)
				c.leaders.Store(random.Int32N(8))
				time.Sleep(every / 2)
				if f := c.fences[random.IntN(3)]; isMismatch(f.CheckWrite(t.Context())) || isMismatch(f.Problem()) {
					t.Fatalf("seed %d: fenced at %+v", seed, f.owner())
				}
			}
			if o := c.fences[0].owner(); o.Epoch < 5 {
				t.Errorf("seed %d: only %d renewals", seed, o.Epoch)
			}
		})
	}
}

func TestAwaitConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, ctx := objectstore.NewMemory(1), t.Context()
		c := start(t, nil, store)
		want(t, c.fences[0].CheckWrite(ctx), nil)
		synctest.Wait() // for the first renewal
		c.stop()
		synctest.Wait()
		for _, result := range []error{nil, objectstore.ErrFenced} { // a restart, then a clone
			f, began := start(t, c.State(), store).fences[0], time.Now()
			f.AwaitConfirmed(ctx)
			if want(t, f.CheckDelete(ctx), result); time.Since(began) > watchIntervals*every {
				t.Errorf("waited for %v", time.Since(began))
			}
		}
	})
}

func TestTakeOwnership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, ctx := objectstore.NewMemory(1), t.Context()
		original := start(t, nil, store)
		want(t, original.fences[0].CheckWrite(ctx), nil)
		synctest.Wait() // a copy that is made during a renewal would also accept the next token
		original.stop()
		synctest.Wait()
		clone := start(t, original.State(), store)
		want(t, clone.fences[0].CheckDelete(ctx), ErrUnconfirmed)
		time.Sleep(4 * every)
		want(t, clone.fences[0].CheckDelete(ctx), nil) // the same as a restart
		f := start(t, original.State(), store).fences[0]
		want(t, f.CheckWrite(ctx), objectstore.ErrFenced)
		want(t, f.TakeOwnership(ctx), nil)
		time.Sleep(2*every + time.Second)
		want(t, errors.Join(f.CheckDelete(ctx), f.CheckEvict()), nil)
		want(t, clone.fences[0].CheckDelete(ctx), objectstore.ErrFenced)

		want(t, store.Delete(ctx, "c/owner"), nil)
		want(t, f.TakeOwnership(ctx), nil)
		want(t, errors.Join(store.Delete(ctx, "c/owner"), store.Replace(ctx, "c/owner", []byte{0xff}, "")), nil)
		want(t, f.TakeOwnership(ctx), nil)
	})
}

func TestDifferentStoresPreventEviction(t *testing.T) {
	for _, other := range []objectstore.Store{nil, objectstore.NewMemory(1)} {
		for range 20 { // the brokers race for the first claim
			synctest.Test(t, func(t *testing.T) {
				store := objectstore.NewMemory(1)
				if other != nil {
					other = objectstore.NewMemory(1)
				}
				c := start(t, nil, store, store, other)
				c.network.SetFaults(objectstore.Faults{Delay: 1, DelayMax: time.Second})
				if c.fences[0].CheckWrite(t.Context()) == nil {
					t.Fatal("broker 0 may upload")
				}
				for range 100 {
					for id, f := range c.fences {
						if f.CheckEvict() == nil {
							t.Fatalf("broker %d may evict", id)
						}
					}
					time.Sleep(every / 10)
				}
				i := slices.IndexFunc(c.fences, (*Fence).Fenced)
				if i < 0 || c.fences[i].TakeOwnership(t.Context()) == nil {
					t.Error("no broker stays fenced")
				}
			})
		}
	}
}

type unconditional struct{ objectstore.Store }

func (s unconditional) Replace(ctx context.Context, name string, data []byte, _ objectstore.Version) error {
	for {
		_, version, _ := s.Load(ctx, name)
		if err := s.Store.Replace(ctx, name, data, version); !errors.Is(err, objectstore.ErrConflict) {
			return err
		}
	}
}

func TestStoreWithoutConditionalWritesIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, nil, unconditional{objectstore.NewMemory(1)}).fences[0]
		for range 3 {
			want(t, f.CheckWrite(t.Context()), objectstore.ErrUnconditional)
			time.Sleep(3 * every)
		}
	})
}

func TestDeletedTopicIsEmptied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, ctx := objectstore.NewMemory(1), t.Context()
		c := start(t, nil, store, store)
		want(t, c.fences[0].CheckWrite(ctx), nil)
		prefix := objectstore.TopicPrefix("c", [16]byte{1})
		names := []string{prefix + "0/a", prefix + "7/orphan", prefix + "0/b",
			objectstore.TopicPrefix("c", [16]byte{2}) + "a"}
		for _, name := range names {
			want(t, store.Replace(ctx, name, nil, ""), nil)
		}
		expect := func(after time.Duration, deleted, records int) {
			t.Helper()
			time.Sleep(after)
			for i, name := range names {
				if _, err := store.Direct().Stat(ctx, name); (err != nil) != (i < deleted) {
					t.Errorf("%s: %v", name, err)
				}
			}
			if n := len(c.State().ObjectStore.DeletedTopics); n != records {
				t.Errorf("%d records, want %d", n, records)
			}
		}
		c.backedUp.Store(names[2], true)
		for _, cmd := range []metadata.Command{
			&metadata.CreateTopic{Name: "t", ID: [16]byte{1}, ReplicationFactor: 1, Assignment: [][]api.BrokerID{{0}}},
			&metadata.DeleteTopic{Name: "t"},
		} {
			_, err := c.Propose(ctx, cmd)
			want(t, err, nil)
		}
		store.SetFaults(faults)
		expect(graceIntervals*every, 0, 1)
		c.leaders.Store(2)
		expect(time.Hour, 2, 1)
		c.backedUp.Clear()
		expect(2*time.Hour, 3, 0)
	})
}

func TestStoredFormat(t *testing.T) {
	const stored = `{"owner":{"epoch":7,"token":"7 A","next":"8 B"},"access":{"1":"i","2":""},"agreed":true,` +
		`"deleted_topics":[[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0]],"last_backup_ms":5}`
	var s metadata.State
	want(t, json.Unmarshal([]byte(`{"object_store":`+stored+`}`), &s), nil)
	if again, _ := json.Marshal(s.ObjectStore); string(again) != stored || tokenOf([]byte("7 A")) != "7 A" {
		t.Errorf("got %s", again)
	}
}
