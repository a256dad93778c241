package remote

import "sync/atomic"

// LastValid keeps the credentials that one file had when it was last well-formed. A nil LastValid keeps nothing.
type LastValid struct {
	kept atomic.Value // of type keptCredentials
}

type keptCredentials struct {
	value any
	check func() error
}

// ReadOrKeep returns what read returns or, if that fails, what it last returned without an error.
func ReadOrKeep[T any](l *LastValid, read func() (T, error)) (T, error) {
	value, err := read()
	if l == nil {
		return value, err
	}
	if err == nil {
		l.kept.Store(keptCredentials{value, func() error {
			_, err := read()
			return err
		}})
	} else if kept, ok := l.kept.Load().(keptCredentials); ok {
		return kept.value.(T), nil
	}
	return value, err
}

// Refused reads the file, and returns why earlier credentials stay in use, or nil.
func (l *LastValid) Refused() error {
	if kept, ok := l.kept.Load().(keptCredentials); ok {
		return kept.check()
	}
	return nil
}
