// Package buggify makes the rare paths of a broker run in tests, as FoundationDB's BUGGIFY does.
//
// A mechanism that protects or tunes the broker usually acts only under a shortage, which few tests have. If acting
// needlessly harms no client, the mechanism declares a switch, and also acts when that fires:
//
//	var evict = buggify.New("schema-cache", 4)
//
//	if cache.full() || evict.Fires() {
//
// Switches never fire unless a program imports package buggifytest. A layering test keeps that out of users' builds.
package buggify

import (
	"hash/fnv"
	"math/rand/v2"
	"sync/atomic"
)

var (
	seed      atomic.Pointer[uint64] // nil while the switches are off
	suspended atomic.Int64           // calls of Suspend that have not been resumed
)

// A Switch fires at random in tests. It is safe for concurrent use. A nil Switch never fires.
type Switch struct {
	stream uint64 // the hash of the name, so that switches fire independently
	oneIn  uint64
	asked  atomic.Uint64
}

// New returns a switch that fires for about one in oneIn calls.
func New(name string, oneIn uint64) *Switch {
	hash := fnv.New64a()
	hash.Write([]byte(name))
	return &Switch{stream: hash.Sum64(), oneIn: oneIn}
}

// Fires reports whether the mechanism should act although nothing requires it. The seed decides which calls fire, but
// not which goroutine makes them.
func (s *Switch) Fires() bool {
	current := seed.Load()
	if current == nil || s == nil || suspended.Load() > 0 {
		return false
	}
	call := s.asked.Add(1)
	var draw rand.PCG
	draw.Seed(*current^s.stream, call)
	draw.Uint64() // the first value hardly depends on a small call number
	return draw.Uint64()%s.oneIn == 0
}

// Enable turns all switches of the process on. Only package buggifytest calls it.
func Enable(from uint64) {
	seed.Store(&from)
}

// Suspend keeps all switches of the process from firing until the result is called. A test that counts the work of a
// mechanism, or asserts that it does not act, begins with t.Cleanup(buggify.Suspend()).
func Suspend() (resume func()) {
	suspended.Add(1)
	return func() { suspended.Add(-1) }
}
