package registry

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module/presence"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// Config is what a Follower needs. Apply and Lost are called from one goroutine.
type Config struct {
	// Create creates mq.RegistryTopic.
	Create func(context.Context) error
	// Apply updates the broker's copy. The entries are consistent only after the last change.
	Apply func([]Change)
	// Lost reports that this broker's lease has ended.
	Lost func()
	// Decoded returns the bytes that the decoded form of an entry takes in the broker's copy. Any goroutine calls it.
	Decoded func(Entry) int
	// Presence returns the evidence that a broker is running. Reach also needs that this one can connect to it.
	Presence, Reach presence.Func
}

// Follower keeps this broker's lease and its copy of the registry. It is idle until the registry exists.
type Follower struct {
	route  *route.Router
	cfg    Config
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	view     atomic.Pointer[view]
	updated  wake.Notifier // of view
	applying atomic.Uint64 // the newest version that readers of the copy may have seen
	settled  atomic.Uint64 // a version that all current copies have
	sequence atomic.Uint64
	slots    chan uint8
	creating chan struct{} // full while a caller creates the registry
	shares   shares
	diskFull atomic.Bool // the last attempt to follow has failed for lack of space

	reservations reservations

	// Only run changes entries, and it reads them without the lock.
	entriesMu sync.Mutex
	entries   map[Key]*Entry

	// Only run uses these.
	nonce mq.QueueID // marks the lease that this broker has asked for
	// recovery is the ID of the last recovery that followRecovery has seen. diverged lasts until the next snapshot.
	recovery string
	diverged bool
}

// view describes the copy. It is immutable.
type view struct {
	version uint64
	epochs  map[api.BrokerID]uint64
	epoch   uint64 // of this broker's lease, or 0
	staleAt time.Time

	count, bytes int // of the entries
}

// NewFollower returns a Follower, which must be closed.
func NewFollower(r *route.Router, cfg Config) *Follower {
	f := &Follower{route: r, cfg: cfg, slots: make(chan uint8, slots), creating: make(chan struct{}, 1),
		entries: map[Key]*Entry{}, shares: shares{decoded: cfg.Decoded}}
	f.reservations.byBroker = map[api.BrokerID]*reservation{}
	f.ctx, f.cancel = context.WithCancel(r.Context)
	f.view.Store(&view{epochs: map[api.BrokerID]uint64{}})
	for i := range uint8(slots) {
		f.slots <- i
	}
	return f
}

// Start begins to answer peer calls and to follow.
func (f *Follower) Start() {
	handle(f, methodPoll, (*leader).poll)
	handle(f, methodSnapshot, (*leader).snapshot)
	handle(f, methodSubmit, f.onSubmit)
	handle(f, methodBarrier, (*leader).barrier)
	f.wg.Go(f.run)
}

// Close stops following, and tries to end the lease so that other brokers need not wait for it to expire.
func (f *Follower) Close() {
	f.cancel()
	f.wg.Wait()
	if epoch := f.dropLease(); epoch != 0 {
		owner := mq.Owner{Broker: f.route.ID, Epoch: epoch}
		_, _ = call(context.Background(), f, methodSubmit, leaseCommand(endLease, owner, f.nonce), pollWait)
	}
}

func (f *Follower) run() {
	for changed := f.route.Metadata.Changed(); f.partition() == nil; changed = f.route.Metadata.Changed() {
		select {
		case <-changed:
		case <-f.ctx.Done():
			return
		}
	}
	_, _ = rand.Read(f.nonce[:]) // never fails
	var silence presence.Silence
	for f.ctx.Err() == nil {
		if f.route.SelfUnavailable() {
			f.loseLease("this broker is set aside")
			wake.Pause(f.ctx, pollWait)
			continue
		}
		moved, began := f.route.WatchLeaders(), time.Now()
		err := f.follow(min(pollTimeout+silence.Total(), callTimeout))
		f.diskFull.Store(lacksSpace(err))
		if err == nil {
			silence = presence.Silence{}
			continue
		}
		if silence.Total() == 0 {
			f.route.Logger.Debug("following the routing registry", "error", err)
		}
		moved(f.ctx)
		// A pause of this process counts as one failed call.
		silence.Add(min(time.Since(began), callTimeout), f.cfg.Reach.OfPartition(f.partition()))
		if silence.EndsHolding(cutOffTimeout) {
			f.loseLease(err.Error())
		}
	}
}

// follow polls once, and asks for a lease if this broker has none.
func (f *Follower) follow(timeout time.Duration) error {
	f.followRecovery()
	v, sent := f.view.Load(), time.Now()
	p := poll{epoch: v.epoch, version: v.version, wait: v.staleAt.Sub(sent) > 2*pollWait}
	u, err := call(f.ctx, f, methodPoll, p, timeout)
	if err != nil {
		return err
	}
	defer f.keepLease(v)()
	behind := u.behind || f.diverged
	if behind {
		u, err = call(f.ctx, f, methodSnapshot, struct{}{}, snapshotTimeout)
	}
	if err != nil {
		return err
	}
	changes, err := parseChanges(u.changes)
	if err != nil {
		return err
	}
	if behind {
		changes, f.diverged = difference(f.entries, changes), false
	}
	v = f.apply(u, changes, sent)
	switch {
	case v.epoch == 0:
		previous := mq.Owner{Broker: f.route.ID, Epoch: v.epochs[f.route.ID]}
		_, err = call(f.ctx, f, methodSubmit, leaseCommand(beginLease, previous, f.nonce), timeout)
	case !u.renewed && !behind && p.epoch != 0:
		err = api.Errorf(api.CodeCoordinatorNotAvailable, "the lease is expiring")
	}
	return err
}

// keepLease renews the lease until stop is called, so that it does not depend on how long changes take to load and to
// apply. These polls name the version of v and their replies are dropped, so they do not make the copy current.
func (f *Follower) keepLease(v *view) (stop func()) {
	ctx, cancel := context.WithCancel(f.ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(renewEvery, func() {
		defer close(done)
		for again := true; again; again = wake.Pause(ctx, renewEvery) {
			_, _ = call(ctx, f, methodPoll, poll{epoch: v.epoch, version: v.version}, callTimeout) // the next one retries
		}
	})
	return func() {
		cancel()
		prevented := timer.Stop()
		if !prevented {
			<-done
		}
	}
}

// apply updates the copy, and then the view.
func (f *Follower) apply(u update, changes []Change, sent time.Time) *view {
	next := *f.view.Load()
	if next.version > 0 { // the first update is the history, whose leases may have ended long ago
		for _, c := range changes {
			f.reserve(c)
		}
	}
	next.version, next.epochs = u.version, maps.Clone(next.epochs)
	next.bytes += f.changeEntries(changes)
	for _, c := range changes {
		f.shares.apply(c)
		if c.Kind == Lease && c.Removed {
			delete(next.epochs, c.Owner.Broker)
		} else if c.Kind == Lease {
			next.epochs[c.Owner.Broker] = c.Owner.Epoch
		}
	}
	next.count = len(f.entries)
	own := f.entries[leaseKey(f.route.ID)]
	switch {
	case next.epoch != 0 && next.epoch != next.epochs[f.route.ID]:
		f.loseLease("it expired")
		next.epoch, next.staleAt = 0, time.Time{}
	case u.renewed:
		next.staleAt = sent.Add(currentFor)
	case own != nil && own.ID == f.nonce:
		next.epoch = own.Owner.Epoch
	}
	if f.applying.Store(u.version); len(changes) > 0 {
		f.cfg.Apply(changes)
	}
	f.view.Store(&next)
	f.updated.Notify()
	return &next
}

// changeEntries returns by how many bytes the entries have grown.
func (f *Follower) changeEntries(changes []Change) (growth int) {
	f.entriesMu.Lock()
	defer f.entriesMu.Unlock()
	for _, c := range changes {
		if old := f.entries[c.Key]; old != nil {
			delete(f.entries, c.Key)
			growth -= old.size()
		}
		if !c.Removed {
			f.entries[c.Key] = &c.Entry
			growth += c.size()
		}
	}
	return growth
}

// Entries returns the entries of one version, in no order. The caller must not change them.
func (f *Follower) Entries() []*Entry {
	f.entriesMu.Lock()
	defer f.entriesMu.Unlock()
	return slices.Collect(maps.Values(f.entries))
}

// difference returns the changes that turn entries into a snapshot.
func difference(entries map[Key]*Entry, snapshot []Change) []Change {
	gone := maps.Clone(entries)
	var removed, stored []Change
	for _, c := range snapshot {
		if old := gone[c.Key]; old == nil || *old != c.Entry {
			stored = append(stored, Change{Entry: c.Entry, Unordered: true})
		}
		delete(gone, c.Key)
	}
	for _, e := range slices.SortedFunc(maps.Values(gone), byKey) {
		removed = append(removed, Change{Entry: *e, Removed: true})
	}
	return append(removed, stored...)
}

func (f *Follower) loseLease(reason string) {
	if f.dropLease() != 0 {
		f.route.Logger.Warn("lost the routing lease; disconnecting AMQP clients", "reason", reason)
		_, _ = rand.Read(f.nonce[:]) // never fails
		f.cfg.Lost()
	}
}

// dropLease makes the copy stale, and returns the epoch that this broker had.
func (f *Follower) dropLease() uint64 {
	v := f.view.Load()
	f.view.Store(&view{version: v.version, epochs: v.epochs, count: v.count, bytes: v.bytes})
	return v.epoch
}

// Loaded reports whether this broker has a copy, which may be stale.
func (f *Follower) Loaded() bool { return f.view.Load().version > 0 }

// Epoch returns the epoch of this broker's lease, or 0. It changes before Config.Lost is called.
func (f *Follower) Epoch() uint64 { return f.view.Load().epoch }

// Alive returns false if an owner's lease is known to have ended. It takes no lock.
func (f *Follower) Alive(o mq.Owner) bool {
	v := f.view.Load()
	if o.Broker == f.route.ID {
		return o.Epoch != 0 && o.Epoch == v.epoch
	}
	return o.Epoch > v.version || o.Epoch != 0 && o.Epoch == v.epochs[o.Broker]
}

// Leased returns false if a broker is known to have no lease. It takes no lock.
func (f *Follower) Leased(id api.BrokerID) bool {
	v := f.view.Load()
	return v.epochs[id] != 0 || !v.current()
}

// Holds reports whether the copy has an owner's lease.
func (f *Follower) Holds(o mq.Owner) bool {
	return o.Epoch != 0 && o.Epoch == f.view.Load().epochs[o.Broker]
}

// HasRoom reports whether the registry had room for an entry at the last poll.
func (f *Follower) HasRoom(e Entry) bool {
	v := f.view.Load()
	return v.count < MaxEntries && v.bytes+e.size() <= MaxBytes
}
