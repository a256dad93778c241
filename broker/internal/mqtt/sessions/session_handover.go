package sessions

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/wake"
)

// catchUpWait is how long a CONNACK waits for the messages of the client's earlier connections. After that only
// publications wait, so a client can still subscribe while a partition is unavailable.
const catchUpWait = time.Second

var errPredecessor = api.Errorf(api.CodeLeaderNotAvailable, "an earlier connection of the client ID has not finished")

// handover is the part of a session that follows the client's earlier connections, and yields to the next one.
// state/handover.go describes the steps.
type handover struct {
	changed chan struct{} // wakes waitUntil, which one goroutine calls at a time
	turns   int           // counts the Turn events
	// caughtUp says that all messages of the earlier connections are in the log. obstacle is a lasting reason why not.
	caughtUp bool
	obstacle error
	yielding bool
	stopped  error // why the connection may store no more messages
}

// claim returns when the connection owns the session, or cannot get it.
func (x *session) claim(ctx context.Context, connect *state.Connect) result {
	if !x.service.ordered() {
		return await(ctx, x.link.call(x.conn, connect))
	}
	for turns := 0; ; turns++ {
		r := await(ctx, x.link.call(x.conn, &state.Claim{Connect: *connect}))
		if r.queued {
			r.err = x.waitUntil(ctx, requestTimeout, func() bool { return x.turns > turns })
		}
		if r.err != nil {
			x.link.submit(x.conn, &state.Withdraw{Client: connect.Key}, nil)
		}
		if r.err != nil || !r.queued {
			return r
		}
	}
}

// waitUntil calls done under the session's lock.
func (x *session) waitUntil(ctx context.Context, limit time.Duration, done func() bool) error {
	check := func() (bool, error) {
		x.mu.Lock()
		defer x.mu.Unlock()
		return done(), x.stopped
	}
	var timeout <-chan time.Time
	for {
		finished, err := check()
		if finished || err != nil {
			return err
		}
		if timeout == nil {
			timeout = time.After(limit)
		}
		select {
		case <-x.changed:
		case <-timeout:
			return errPredecessor
		case <-ctx.Done():
			return errPredecessor
		}
	}
}

// awaitPredecessors returns nil once the connection may publish.
func (x *session) awaitPredecessors(ctx context.Context, limit time.Duration) (blocked error) {
	err := x.waitUntil(ctx, limit, func() bool {
		blocked = x.obstacle
		return x.caughtUp || blocked != nil
	})
	if err != nil {
		return err
	}
	return blocked
}

func (x *session) handleHandover(e state.Event) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch e.Kind {
	case state.Turn:
		x.turns++
	case state.CaughtUp:
		x.caughtUp, x.obstacle = true, nil
	case state.Blocked:
		x.obstacle = api.Errorf(e.Refusal.Code, "%s", e.Refusal.Text)
	case state.Yield:
		if !x.yielding && x.err != errClosed {
			x.yielding = true
			x.req.Yield()
		}
	}
	wake.Up(x.changed)
}

// stop ends the connection, and drops the publications that have not been sent to their partition.
func (x *session) stop(err error) {
	x.fail(err)
	x.locked(func() { x.stopped = err })
	x.stopAppending()
	wake.Up(x.changed)
}

// takenOver follows the loss of the session. Without handovers, that is also how a client's quick reconnect looks, so
// its last messages must still be stored.
func (x *session) takenOver() {
	if x.service.ordered() {
		x.stop(mqtt.ErrTakenOver)
	} else {
		x.fail(mqtt.ErrTakenOver)
	}
}
