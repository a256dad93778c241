package transport

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// nearWithin is the round trip below which a peer is near.
	nearWithin = 2 * time.Millisecond
	// roundTripsNeeded is how many slow round trips, without a fast one, show that the network is the cause. Many are
	// slow while a broker is starting.
	roundTripsNeeded = 60
)

// roundTrips tells whether the network to a peer is fast, from the rounds of claims on one connection.
type roundTrips struct {
	slow atomic.Int32 // round trips so far, all of them slow; -1 after a fast one
	// recent has the last round trips, newest first, and 0 where there were fewer. claimsOut.mu guards it.
	recent [3]time.Duration
}

// noteRoundTrip is called by one goroutine at a time.
func (r *roundTrips) noteRoundTrip(took time.Duration) {
	copy(r.recent[1:], r.recent[:])
	r.recent[0] = max(took, 1)
	if took < nearWithin {
		r.slow.Store(-1)
	} else if n := r.slow.Load(); n >= 0 && n < roundTripsNeeded {
		r.slow.Store(n + 1)
	}
}

func (r *roundTrips) forgetRoundTrips() {
	r.slow.Store(0)
	clear(r.recent[:])
}

// RoundTrip returns the shortest of the last few round trips to a broker, which involve no disk. It returns 0 if the
// present connection has not had that many.
func (t *Transport) RoundTrip(broker raft.ServerAddress) time.Duration {
	out := &t.peer(broker).claims
	out.mu.Lock()
	defer out.mu.Unlock()
	if out.conn == nil || out.conn.failure() != nil {
		return 0
	}
	return slices.Min(out.recent[:])
}

// near says that the network to the peer is not known to be slow.
func (r *roundTrips) near() bool { return r.slow.Load() < roundTripsNeeded }

// lag returns the last round trip on a connection, or the age of its oldest unanswered round if that is longer.
func (o *claimsOut) lag(c *conn, now time.Duration) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.conn != c:
		return 0
	case len(o.sent) > 0:
		return max(o.recent[0], now-o.sent[0].left)
	}
	return o.recent[0]
}
