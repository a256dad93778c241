package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// A cluster runs one operation at a time, under a lock in the store. A running backup needs objects that no manifest
// names yet, so only the holder of the lock deletes objects while it is held.
//
// A holder that seems dead may still run. Before its lock is disregarded, a tombstone takes the name of its manifest.
// So either that manifest exists and protects its objects, or it never will.

// lockPoll is the pause of an operation that waits for another.
const lockPoll = 250 * time.Millisecond

// lock is the content of the lock object. ID is empty if it is free. A backup has the ID of its lock.
type lock struct {
	ID     string       `json:"id"`
	Broker api.BrokerID `json:"broker"`

	version objectstore.Version
}

func (e *Engine) loadLock(ctx context.Context) (l lock, err error) {
	name := lockName(e.clusterID())
	var data []byte
	err = retry(ctx, func() (err error) {
		data, l.version, err = e.cfg.Store.Load(ctx, name)
		return err
	})
	if errors.Is(err, objectstore.ErrNotFound) {
		return lock{}, nil
	}
	if err == nil && json.Unmarshal(data, &l) != nil {
		err = fmt.Errorf("%w: delete it while no backup runs", errCorrupt)
	}
	return l, nameObject(name, err)
}

// replaceLock does not report a conflict, which may follow its own lost response. Callers load the lock again.
func (e *Engine) replaceLock(ctx context.Context, old lock, id string) error {
	data, err := json.Marshal(lock{ID: id, Broker: e.route.ID})
	if err == nil {
		err = retry(ctx, func() error { return e.cfg.Store.Replace(ctx, lockName(e.clusterID()), data, old.version) })
	}
	if errors.Is(err, objectstore.ErrConflict) {
		return nil
	}
	return err
}

// inUse reports whether a lock's operation may still write a manifest.
func (e *Engine) inUse(ctx context.Context, l lock) (bool, error) {
	if l.ID == "" {
		return false, nil
	}
	call, cancel := context.WithTimeout(ctx, e.route.CallTimeout)
	defer cancel()
	holds, err := methodHoldsLock.Call(call, e.route.Peers, metadata.ServerAddress(l.Broker), l.ID)
	if holds || err != nil && e.route.Alive(l.Broker) {
		return true, nil
	}
	return false, e.abandon(ctx, l.ID)
}

// abandon keeps a manifest from being written, unless it exists.
func (e *Engine) abandon(ctx context.Context, id string) error {
	err := retry(ctx, func() error {
		return e.cfg.Store.Create(ctx, manifestName(id, e.clusterID()), strings.NewReader(tombstone), int64(len(tombstone)))
	})
	if errors.Is(err, objectstore.ErrConflict) {
		return nil
	}
	return err
}

// errKeepLock marks an error after which a manifest may still arrive. The lock stays, so that the next operation
// writes the tombstone.
var errKeepLock = errors.New("the outcome is unknown")

// exclusively runs f with the lock. Its context also ends when the broker stops.
func (e *Engine) exclusively(ctx context.Context, f func(ctx context.Context, id string) error) error {
	if err := cmp.Or(e.checkStore(), e.checkLevel()); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.route.Context, cancel)()
	for {
		if ran, err := e.tryExclusively(ctx, f); ran || err != nil {
			return coded(err)
		}
		if !wake.Pause(ctx, lockPoll) {
			return coded(fmt.Errorf("waiting for another backup operation: %w", ctx.Err()))
		}
	}
}

func (e *Engine) tryExclusively(ctx context.Context, f func(context.Context, string) error) (ran bool, err error) {
	l, err := e.loadLock(ctx)
	if err != nil {
		return false, err
	}
	if busy, err := e.inUse(ctx, l); busy || err != nil {
		return false, err
	}
	id := newID(e.cfg.Now())
	e.operations.Store(id, nil)
	defer e.operations.Delete(id)
	if err := e.replaceLock(ctx, l, id); err != nil {
		return false, err
	}
	if l, err = e.loadLock(ctx); err != nil || l.ID != id {
		return false, err
	}
	if err = f(ctx, id); !errors.Is(err, errKeepLock) {
		_ = e.replaceLock(ctx, l, "") // otherwise the next operation finds that nobody holds it
	}
	return true, err
}
