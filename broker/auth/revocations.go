package auth

import (
	"bytes"
	"sync"
	"sync/atomic"
)

// revocations make the end of a credential's sessions final. A password that returns with the same salt has the same
// stored key, so a comparison of keys alone would make its former sessions valid again. There is at most one entry for
// each user and mechanism.
type revocations struct {
	mu      sync.Mutex
	current map[formerKey]*revocation
}

// revocation is shared by the sessions of one credential.
type revocation struct {
	storedKey []byte
	done      atomic.Bool
}

// of returns the revocation for a new session.
func (r *revocations) of(key formerKey, storedKey []byte) *revocation {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.current[key]
	if known != nil && bytes.Equal(known.storedKey, storedKey) {
		return known
	}
	if known != nil {
		known.done.Store(true)
	}
	if r.current == nil {
		r.current = map[formerKey]*revocation{}
	}
	r.current[key] = &revocation{storedKey: storedKey}
	return r.current[key]
}

// revoke ends the sessions of a credential.
func (r *revocations) revoke(key formerKey, storedKey []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.current[key]
	if known != nil && bytes.Equal(known.storedKey, storedKey) {
		known.done.Store(true)
		delete(r.current, key)
	}
}
