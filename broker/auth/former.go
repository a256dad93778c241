package auth

import (
	"bytes"
	"slices"
	"sync"

	"github.com/flotilla-log/flotilla/broker/api"
)

const (
	// formerPerUser is how many credentials are kept for each user and mechanism.
	formerPerUser = 3
	// formerMax bounds the pairs of a user and a mechanism.
	formerMax = 20_000
)

// former has the credentials that were replaced or deleted while this broker ran. They log nobody in. A signature and a
// SCRAM proof differ in each attempt, so only these credentials tell the retries of an old instance from guesses.
type former struct {
	mu          sync.Mutex
	credentials map[formerKey][]Credential // the newest first; a slice is replaced, and never changed
}

type formerKey struct {
	user      string
	mechanism api.Mechanism
}

// Retire notes that a user no longer has a credential, and ends its sessions for good. Attempts that prove it are still
// refused, but do not count as guesses. A SCRAM client can prove it only if the user's new credential has the same salt
// and iterations.
func (a *Authenticator) Retire(user string, m api.Mechanism, c Credential) {
	f, key := &a.former, formerKey{user, m}
	a.revocations.revoke(key, c.StoredKey)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.credentials == nil || len(f.credentials) >= formerMax {
		f.credentials = map[formerKey][]Credential{}
	}
	all := append([]Credential{c}, f.credentials[key]...)
	f.credentials[key] = all[:min(len(all), formerPerUser)]
}

// Retired reports whether this broker remembers a former credential of a user that has this stored key.
func (a *Authenticator) Retired(user string, m api.Mechanism, storedKey []byte) bool {
	same := func(c Credential) bool { return bytes.Equal(c.StoredKey, storedKey) }
	return slices.ContainsFunc(a.former.of(user, m), same)
}

func (f *former) of(user string, m api.Mechanism) []Credential {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.credentials[formerKey{user, m}]
}
