package storageadmin

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/wake"
)

const (
	// versioningTicks is the pause after an answer about the bucket's settings, and versioningRetryTicks after a failure.
	versioningTicks      = 360
	versioningRetryTicks = 30
	versioningTimeout    = 30 * time.Second
)

// WatchVersioning reads the bucket's settings for Warnings until ctx ends, so that a status request never waits for the
// store. It sends nothing until the cluster uses the store.
func (a *Admin) WatchVersioning(ctx context.Context) {
	store, ok := a.cfg.Store.(objectstore.Inspector)
	if !ok {
		return
	}
	for running := true; running; {
		pause := a.cfg.Tick
		if a.route.Metadata.Latest().ObjectStore.InUse() {
			pause = a.readVersioning(ctx, store)
		}
		running = wake.Pause(ctx, pause)
	}
}

// readVersioning returns the pause until the next request. A failure leaves the last answer: the fence reports outages.
func (a *Admin) readVersioning(ctx context.Context, store objectstore.Inspector) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, versioningTimeout)
	defer cancel()
	v, err := store.Versioning(ctx)
	if err != nil {
		a.route.Logger.Debug("cannot read the bucket's versioning", "error", err)
		return versioningRetryTicks * a.cfg.Tick
	}
	a.versioning.Store(&v)
	return versioningTicks * a.cfg.Tick
}
