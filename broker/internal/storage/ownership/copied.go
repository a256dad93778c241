package ownership

import (
	"errors"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

// A copy that starts while the original is stopped finds its own token, and sees no renewal. Only its location files
// give it away. A broker on a copied directory is therefore fenced, and reports that it has no access, until another
// broker or the operator renews the token:
//
//   - No controller begins to renew after a start while a broker has no access. So a copied cluster stays fenced, also
//     if brokers with new directories join it.
//   - A cluster that runs goes on renewing. So one broker whose directory was moved to another disk needs no operator.

// ErrCopied is the objectstore.ErrFenced of a broker on a copied data directory.
var ErrCopied error = copiedError{}

type copiedError struct{}

func (copiedError) Error() string {
	return "fenced: the data directory is a copy: if the original is gone for good, run 'flotilla cluster take-ownership'"
}

func (copiedError) Is(target error) bool { return target == objectstore.ErrFenced }

var errUnchecked = errors.New("it has not reached the store since its start")

// awaitsOperator reports whether this broker's directory is a copy that no renewal has confirmed. A cluster that had
// not claimed its prefix at the start has no objects to protect.
func (f *Fence) awaitsOperator() bool { return f.copied.Load() && f.startEpoch() > 0 && !f.confirmed() }

// adoptIfConfirmed makes a copied directory the original once it no longer awaits the operator.
func (f *Fence) adoptIfConfirmed() {
	if f.awaitsOperator() {
		return
	}
	if was := f.copied.Swap(false); !was {
		return
	}
	if err := f.cfg.Adopt(); err != nil {
		f.cfg.Logger.Warn("the data directory will count as a copy again after a restart", "error", err)
	}
}

// mayRenew reports whether this broker may renew the token, which it has found unchanged in so many comparisons.
func (f *Fence) mayRenew(matches int) bool {
	stale, allHaveAccess := matches > watchIntervals, f.checkAccess() == nil
	if !f.cfg.Metadata.IsLeader() { // it stands in for a controller that has no access
		return f.confirmed() && stale && !allHaveAccess
	}
	return f.confirmed() || stale && allHaveAccess
}

// Doubt returns why this broker may not have the store that holds the cluster's objects, or nil. An outage is no reason
// once the broker has found the owner object.
func (f *Fence) Doubt() error {
	last := f.last.Load()
	switch {
	case f.owner().Epoch == 0:
		return nil
	case !last.began.IsZero():
		return last.err
	case f.Problem() != nil:
		return f.Problem()
	}
	return errUnchecked
}
