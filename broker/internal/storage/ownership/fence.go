// Package ownership keeps a copy of a cluster from changing the original's objects, and empties the prefixes of deleted
// topics.
//
// Cloned disks have the same cluster ID, and so the same prefix. The controller therefore replaces a random token in
// the owner object (renew.go), and at every interval each broker compares that object with its metadata. A cluster
// that finds a token that it did not write is fenced. A broker with another store finds no token, or an old one.
//
// A copy that starts at once still finds its own token. So a broker deletes nothing until it has seen a renewal since
// its start, and a controller that has seen none first watches the object for three intervals. A running original
// renews within that time; watch.go says when a cluster renews, and why that suffices. A copy that was made during a
// renewal also accepts the next token, so the watch begins again when the object changes. copied.go covers a copy that
// starts while the original is stopped.
package ownership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

const (
	// watchIntervals is how long a controller watches the owner object before the first renewal after a start.
	watchIntervals = 3
	// validIntervals is how long a comparison allows writes.
	validIntervals = 2
	stepTimeout    = 30 * time.Second
)

var (
	// ErrOtherStore means that this broker is not configured with the store that the cluster uses.
	ErrOtherStore = errors.New("the cluster's owner object is missing: all brokers need the same --object-store")
	// ErrUnconfirmed lasts from a broker's start to the next renewal.
	ErrUnconfirmed = errors.New("ownership of the object store is not yet confirmed after the broker's start")
)

// Metadata is the part of metadata.Node that this package uses.
type Metadata interface {
	State() *metadata.State
	Changed() <-chan struct{}
	IsLeader() bool
	Sync(context.Context) error
	Propose(context.Context, metadata.Command) (metadata.Result, error)
}

// Config connects a Fence to its broker.
type Config struct {
	ID          api.BrokerID
	Incarnation string
	Metadata    Metadata
	// Store is unguarded. It is nil if the broker has none.
	Store  objectstore.Store
	Every  time.Duration
	Logger hclog.Logger
	// Copied is the result of DataDir.CheckCopied. Adopt is DataDir.Adopt, and is needed only then.
	Copied bool
	Adopt  func() error
}

// Fence implements objectstore.Fence.
type Fence struct {
	cfg Config
	// startEpoch is the epoch when the metadata was first current. Call it only once that is so.
	startEpoch func() uint64
	synced     atomic.Bool
	turn       chan struct{} // held during a comparison
	last       atomic.Pointer[comparison]
	probed     atomic.Bool
	copied     atomic.Bool
	changed    atomic.Bool           // this broker has changed an object since Run last looked
	problem    atomic.Pointer[error] // of Run's last step
}

// comparison is the last definite result of reading the owner object.
type comparison struct {
	began time.Time
	token string
	err   error // nil, ErrFenced or ErrOtherStore
}

// New returns a Fence that does nothing until the cluster first uses the store.
func New(cfg Config) *Fence {
	f := &Fence{cfg: cfg, turn: make(chan struct{}, 1)}
	f.startEpoch = sync.OnceValue(func() uint64 { return f.owner().Epoch })
	f.copied.Store(cfg.Copied)
	f.last.Store(&comparison{})
	f.problem.Store(new(error))
	return f
}

func (f *Fence) owner() metadata.StoreOwner {
	return f.state().ObjectStore.Owner
}

func (f *Fence) markSynced() {
	f.startEpoch()
	f.synced.Store(true)
}

// awaitSynced makes sure that startEpoch is known.
func (f *Fence) awaitSynced(ctx context.Context) error {
	if f.synced.Load() {
		return nil
	}
	err := f.cfg.Metadata.Sync(ctx)
	if err == nil {
		f.markSynced()
	}
	return err
}

// confirmed reports whether the cluster has renewed its ownership since this broker started.
func (f *Fence) confirmed() bool { return f.synced.Load() && f.owner().Epoch > f.startEpoch() }

// CheckWrite implements objectstore.Fence. The first upload waits for all brokers, because the first claim may have
// come from the one with the wrong store.
func (f *Fence) CheckWrite(ctx context.Context) error {
	if err := f.compare(ctx, validIntervals*f.cfg.Every); err != nil || f.state().ObjectStore.Agreed {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, validIntervals*f.cfg.Every)
	defer cancel()
	f.await(ctx, func() bool { return f.checkAccess() == nil })
	return f.checkAccess()
}

// CheckDelete implements objectstore.Fence.
func (f *Fence) CheckDelete(ctx context.Context) error {
	if err := f.CheckWrite(ctx); err != nil || f.confirmed() {
		return err
	}
	return ErrUnconfirmed
}

// AwaitConfirmed waits while CheckDelete returns ErrUnconfirmed, for at most twice the time that this usually takes.
func (f *Fence) AwaitConfirmed(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*watchIntervals*f.cfg.Every)
	defer cancel()
	f.await(ctx, func() bool {
		return f.confirmed() || f.Fenced() || !f.state().ObjectStore.InUse()
	})
}

// CheckEvict implements objectstore.Fence.
func (f *Fence) CheckEvict() error {
	if last := f.last.Load(); last.err != nil {
		return last.err
	} else if last.began.IsZero() {
		return ErrUnconfirmed
	}
	return f.checkAccess()
}

func (f *Fence) checkAccess() error {
	if ids := f.state().WithoutStoreAccess(); ids != nil {
		return fmt.Errorf("brokers %v have not confirmed that they use the same object store", ids)
	}
	return nil
}

// Fenced reports whether this broker last found a foreign owner object, or none.
func (f *Fence) Fenced() bool { return f.last.Load().err != nil }

// Problem returns the error of the last periodic check or renewal.
func (f *Fence) Problem() error { return *f.problem.Load() }

// compare reads the owner object, unless the last result is younger than ageMax. It makes the cluster's first claim.
func (f *Fence) compare(ctx context.Context, ageMax time.Duration) error {
	if last := f.last.Load(); time.Since(last.began) < ageMax {
		return last.err
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if last := f.last.Load(); time.Since(last.began) < ageMax {
		return last.err
	}
	if err := f.awaitSynced(ctx); err != nil {
		return err
	}
	if unused := (metadata.StoreOwner{}); f.owner() == unused { // first, so that the status shows an unreachable store
		if err := f.announce(ctx, unused, ""); err != nil {
			return err
		}
	}
	began := time.Now()
	seen, err := f.observe(ctx)
	if err == nil && seen.expected.Token == "" {
		err = f.renew(ctx, seen.expected.Epoch)
	}
	f.adoptIfConfirmed()
	if f.awaitsOperator() && !isMismatch(err) {
		err = ErrCopied
	}
	if err == nil || isMismatch(err) {
		f.last.Store(&comparison{began, seen.token, err})
	}
	return err
}

func isMismatch(err error) bool {
	return errors.Is(err, objectstore.ErrFenced) || errors.Is(err, ErrOtherStore)
}

// awaitUse returns false if ctx ends before the cluster uses the store.
func (f *Fence) awaitUse(ctx context.Context) bool {
	return f.await(ctx, func() bool { return f.state().ObjectStore.InUse() })
}

func (f *Fence) await(ctx context.Context, done func() bool) bool {
	for {
		changed := f.cfg.Metadata.Changed()
		if done() {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Run compares, and renews when that is due, until ctx ends. Call it once the metadata is current.
func (f *Fence) Run(ctx context.Context) {
	f.markSynced()
	f.adoptIfConfirmed()
	w := &watch{}
	for running := f.awaitUse(ctx); running; {
		f.collectReasons(ctx, w)
		err := f.compare(ctx, 0)
		if err == nil {
			w.found(f.last.Load().token)
		}
		if err == nil || isMismatch(err) {
			err = errors.Join(err, f.report(ctx, err == nil))
		}
		if err == nil {
			err = f.challenge(ctx, w)
		}
		pause := f.cfg.Every
		if f.mayRenew(w.matches) || f.renewsForItself(w) {
			if err == nil {
				err = f.renewIfDue(ctx, w)
			}
			if err != nil && !isMismatch(err) {
				pause /= 5 // a copy may be counting intervals
			}
		}
		if f.last.Load().began.IsZero() {
			pause = f.cfg.Every / 5 // the cluster's status fails until the first result
		}
		if before := *f.problem.Swap(&err); err != nil && ctx.Err() == nil &&
			(before == nil || isMismatch(before) != isMismatch(err)) {
			f.cfg.Logger.Warn("cannot use the object store", "error", err)
		}
		running = sleep(ctx, pause)
	}
}

// report records in the metadata whether this broker has found the owner object.
func (f *Fence) report(ctx context.Context, found bool) error {
	c := &metadata.SetStoreAccess{Broker: f.cfg.ID}
	if found {
		c.Incarnation = f.cfg.Incarnation
	}
	if recorded, ok := f.state().ObjectStore.Access[c.Broker]; ok && recorded == c.Incarnation {
		return nil
	}
	_, err := f.cfg.Metadata.Propose(ctx, c)
	return err
}

func (f *Fence) state() *metadata.State { return metadata.LatestOf(f.cfg.Metadata) }
