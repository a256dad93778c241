package ownership

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A versioned bucket keeps every renewal, so a cluster renews only for a reason. The renewals must give three things:
//
//  1. A copy never deletes while the original runs and reaches the store. A broker that is not confirmed overwrites the
//     challenge object, and begins its watch only then. The original's controller reads that object at every interval,
//     and renews when it has changed or cannot be read. So the watch sees a renewal, as if the original never paused.
//  2. A copy that lacks a change of the objects or of the metadata is fenced, even if the original has stopped.
//     Otherwise it would delete the objects that it does not know. So each such change is followed by renewals.
//  3. A restarted broker is confirmed, and a moved directory is adopted. The first sends a challenge. The second
//     reports that it has no access, and the cluster renews without pause while any broker does so.
//
// A copy accepts at most two tokens: the one that was stored when it was made, and the one that was announced. A reason
// is therefore settled once the token has changed twice since a read that began after the reason arose.
//
// An idle cluster's copy differs from it only in records and other state of partitions. If the original has stopped,
// nothing in the store tells that copy from a restart. The renewal after idleIntervalsMax bounds the age of such a
// copy. It also covers a copy that may not write its challenge.

const (
	// idleIntervalsMax is the longest pause between renewals.
	idleIntervalsMax = 60
	tokensPerCopy    = 2
)

// watch is what Run remembers between intervals.
type watch struct {
	token      string
	matches    int  // successive comparisons that have found token
	challenged bool // this broker has sent a challenge since it first found token
	// reason is set if a reason to renew has arisen since the last successful comparison began.
	reason bool
	// owed is how often the token must still change to settle the earlier reasons.
	owed int
	// challenge and version are the challenge object and the metadata's version that cause no further renewal.
	challenge string
	version   uint64
}

// found records a successful comparison.
func (w *watch) found(token string) {
	if token != w.token {
		w.token, w.matches, w.challenged = token, 0, false
		w.owed = max(w.owed-1, 0)
	}
	w.matches++
	if w.reason {
		w.reason, w.owed = false, tokensPerCopy
	}
}

// NoteChange implements objectstore.Fence.
func (f *Fence) NoteChange() { f.changed.Store(true) }

func (f *Fence) usesChallenges() bool { return f.state().Level >= feature.OwnerChallenges }

func (f *Fence) challengeName() string { return objectstore.ChallengeName(f.state().ClusterID) }

// collectReasons precedes a comparison. Each broker answers for its own changes, and the controller for the rest.
func (f *Fence) collectReasons(ctx context.Context, w *watch) {
	if changed := f.changed.Swap(false); changed {
		w.reason = true
	}
	if f.cfg.Store == nil || !f.usesChallenges() || !f.cfg.Metadata.IsLeader() || !f.confirmed() {
		return
	}
	if version := f.state().Version; version != w.version {
		w.version, w.reason = version, true
	}
	ctx, cancel := context.WithTimeout(ctx, f.cfg.Every/2) // a copy may be counting intervals
	defer cancel()
	data, _, err := f.cfg.Store.Load(ctx, f.challengeName())
	switch challenge := tokenOf(data); {
	case errors.Is(err, objectstore.ErrNotFound):
	case err != nil:
		w.reason = true
	case challenge != w.challenge:
		w.challenge, w.reason = challenge, true
	}
}

// challenge asks a running owner to renew, unless this broker is confirmed. Earlier comparisons no longer count.
func (f *Fence) challenge(ctx context.Context, w *watch) error {
	if w.challenged || f.confirmed() || !f.usesChallenges() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	_, version, err := f.cfg.Store.Load(ctx, f.challengeName())
	if err == nil || errors.Is(err, objectstore.ErrNotFound) {
		err = f.cfg.Store.Replace(ctx, f.challengeName(), []byte(rand.Text()), version)
	}
	// After a conflict, another broker has changed the object since the read. That has the same effect.
	if err != nil && !errors.Is(err, objectstore.ErrConflict) {
		w.matches = 0
		return fmt.Errorf("asking whether another cluster owns the store: %w", err)
	}
	w.matches, w.challenged = 1, true
	return nil
}

// renewsForItself reports whether this broker renews after its own changes, which the controller does not know of. It
// leaves that to others while the token keeps changing, so that busy brokers share their renewals.
func (f *Fence) renewsForItself(w *watch) bool {
	return f.usesChallenges() && f.confirmed() && w.owed > 0 && w.matches > 1
}

// mayPause reports whether nothing calls for a renewal.
func (f *Fence) mayPause(w *watch) bool {
	if !f.usesChallenges() || !f.confirmed() || w.owed > 0 || w.matches >= idleIntervalsMax {
		return false
	}
	// A renewal completes an interrupted one, records the brokers' agreement, and adopts a moved directory.
	store := &f.state().ObjectStore
	return store.Owner.Next == "" && store.Agreed && f.checkAccess() == nil
}

// renewIfDue renews unless the cluster may pause. The renewal's own two commands are no reason for another. A command
// between them is one, because a copy that lacks it can know the announced token.
func (f *Fence) renewIfDue(ctx context.Context, w *watch) error {
	if f.mayPause(w) {
		return nil
	}
	o := f.owner()
	if o.Next != "" { // another renewal has announced the token
		return f.renew(ctx, o.Epoch)
	}
	if err := f.announce(ctx, o, o.Token); err != nil {
		return err
	}
	announced := f.state().Version
	err := f.renew(ctx, o.Epoch)
	if version := f.state().Version; err == nil && version == announced+1 {
		w.version = version
	}
	return err
}
