// Package readiness keeps clients away from a broker until its metadata is current.
//
// A broker starts with the metadata of its last snapshot, which may lack changes that it had applied before it stopped:
// new partitions, deleted users, removed ACLs. Only the metadata leader can say how much of the log is committed. Every
// client listener therefore passes the broker's one Gate before authentication. The Gate opens once and never closes,
// so a broker that later loses the metadata quorum keeps serving.
package readiness

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// hold is how long a request or connection waits for the Gate before it is refused. Most starts take less.
const hold = time.Second

// Config describes the broker behind a Gate. All fields are required.
type Config struct {
	ID api.BrokerID
	// Reason says what the broker waits for. Unauthenticated clients can read it.
	Reason func() string
	// Operator reports whether a principal has all permissions regardless of the metadata.
	Operator func(api.Principal) bool
}

// Gate decides whether a broker may serve clients. It is safe for concurrent use. A nil Gate is open.
type Gate struct {
	Config
	opened chan struct{}
}

// New returns a closed Gate.
func New(cfg Config) *Gate { return &Gate{Config: cfg, opened: make(chan struct{})} }

// Open admits clients from now on. It must be called only once.
func (g *Gate) Open() { close(g.opened) }

// IsOpen reports whether the metadata has been current since the broker started.
func (g *Gate) IsOpen() bool {
	if g == nil {
		return true
	}
	select {
	case <-g.opened:
		return true
	default:
		return false
	}
}

// Wait blocks until the Gate opens. It returns false if ctx ends first.
func (g *Gate) Wait(ctx context.Context) bool {
	if g.IsOpen() {
		return true
	}
	select {
	case <-g.opened:
		return true
	case <-ctx.Done():
		return false
	}
}

// Admit returns nil if the Gate is open, or opens within a second. Otherwise it returns a retriable error with the
// reason, and the caller must not carry out the request.
func (g *Gate) Admit(ctx context.Context) error {
	if g.IsOpen() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, hold)
	defer cancel()
	if g.Wait(ctx) {
		return nil
	}
	return api.Errorf(api.CodeLeaderNotAvailable, "broker %d is not ready: %s", g.ID, g.Reason())
}
