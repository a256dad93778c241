package memlimit

import (
	"context"
	"time"
)

// WaitMax is how long a consumer waits at a Gate, if it gets an error after that. It is several times as long as slow
// clients may keep the memory.
const WaitMax = 2 * time.Minute

// Gate lets a front end reserve memory just before a queue reads messages for it. A long poll makes several attempts,
// and holds no memory between them.
type Gate interface {
	// Enter waits for memory. If it returns false, the attempt is skipped. wait is what remains of the long poll.
	Enter(ctx context.Context, wait time.Duration) bool
	// Leave ends an attempt, which has read that many bytes.
	Leave(bytes int64)
}

// Shrinker is a Gate that makes reads smaller as readers become many.
type Shrinker interface {
	// Shrink returns how many of the bytes to read after Enter. The first message may be larger.
	Shrink(bytes int) int
}

// Shrink returns bytes unchanged unless g is a Shrinker.
func Shrink(g Gate, bytes int) int {
	if s, ok := g.(Shrinker); ok {
		return s.Shrink(bytes)
	}
	return bytes
}

type gateKey struct{}

// WithGate returns a context for one receive.
func WithGate(ctx context.Context, g Gate) context.Context {
	return context.WithValue(ctx, gateKey{}, g)
}

// GateOf returns the Gate of a receive. The default is always open.
func GateOf(ctx context.Context) Gate {
	if g, ok := ctx.Value(gateKey{}).(Gate); ok {
		return g
	}
	return open{}
}

type open struct{}

func (open) Enter(context.Context, time.Duration) bool { return true }
func (open) Leave(int64)                               {}
