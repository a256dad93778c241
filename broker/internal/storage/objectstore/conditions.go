package objectstore

import (
	"context"
	"errors"
)

// ErrUnconditional means that a store has accepted a write whose condition was false. Fencing cannot work on it.
var ErrUnconditional = errors.New("the object store ignores conditional writes (If-Match and If-None-Match)")

// foreignVersion has the form of an ETag and of a generation, and is the version of no object.
const foreignVersion Version = "1000000000000001"

// CheckConditions checks that a store refuses both kinds of conditional write to an existing object. data is what the
// object holds, so a store that accepts a write loses nothing.
func CheckConditions(ctx context.Context, s Store, name string, data []byte) error {
	for _, wrong := range []Version{"", foreignVersion} {
		if err := ExpectConflict(s.Replace(ctx, name, data, wrong)); err != nil {
			return err
		}
	}
	return nil
}

// ExpectConflict checks the result of a write whose condition was false.
func ExpectConflict(err error) error {
	switch {
	case err == nil:
		return ErrUnconditional
	case errors.Is(err, ErrConflict):
		return nil
	}
	return err
}
