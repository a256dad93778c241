package auth

import (
	"crypto/sha256"
	"sync"
)

// knownMax bounds known.
const knownMax = 10_000

// known recognises passwords that were checked before, so that clients which send one with each call do not cost a hash
// of thousands of rounds each time.
type known struct {
	mu  sync.RWMutex
	set map[[sha256.Size]byte]struct{}
}

func newKnown() *known { return &known{set: map[[sha256.Size]byte]struct{}{}} }

func (k *known) has(key [sha256.Size]byte) bool {
	k.mu.RLock()
	defer k.mu.RUnlock()
	_, ok := k.set[key]
	return ok
}

func (k *known) add(key [sha256.Size]byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.set) >= knownMax {
		clear(k.set) // they are hashed once more
	}
	k.set[key] = struct{}{}
}
