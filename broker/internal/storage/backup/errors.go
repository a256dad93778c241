package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/raftlog"
)

// ErrNoBackup is wrapped by the error for an unknown ID.
var ErrNoBackup = errors.New("no such backup")

// errCorrupt says that an object was read, and does not have the expected content.
var errCorrupt = raftlog.ErrCorruptObject

// tries is how often a request to the store is made. The pauses add up to about 10 s.
const tries = 12

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// Unusable reports whether an error is a fault of the backup, so that trying again cannot help.
func Unusable(err error) bool {
	return isAny(err, ErrNoBackup, errSeveralClusters, errCorrupt, objectstore.ErrNotFound, raftlog.ErrNewerFormat)
}

// retry repeats f while its error may be a temporary one of the store.
func retry(ctx context.Context, f func() error) error {
	pauses := wake.NewBackoff(20*time.Millisecond, 2*time.Second)
	for try := 1; ; try++ {
		err := f()
		final := Unusable(err) || isAny(err, objectstore.ErrConflict, objectstore.ErrFenced, raftlog.ErrClosed,
			raftlog.ErrPoisoned, raftlog.ErrOutOfRange, raftlog.ErrNoSpace)
		if err == nil || final || try == tries || !wake.Pause(ctx, pauses.NextBackOff()) {
			return err
		}
	}
}

// coded returns err as an *api.Error.
func coded(err error) error {
	if err == nil {
		return nil
	}
	code := api.CodeStorageError
	switch known, ok := errors.AsType[*api.Error](err); {
	case ok:
		code = known.Code
	case Unusable(err):
		code = api.CodeInvalidRequest
	case errors.Is(err, objectstore.ErrFenced):
		code = api.CodePolicyViolation
	case isAny(err, context.Canceled, context.DeadlineExceeded):
		code = api.CodeRequestTimedOut
	}
	return &api.Error{Code: code, Message: err.Error(), Cause: err}
}
