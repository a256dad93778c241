// Package moves keeps a planned change of leader from repeating the messages that a partition's leader moves itself,
// such as dead letters, delayed messages and wills.
//
// A move is two writes to different Raft groups. The leader stores the message at its destination, and then removes it
// from its source. The next leader repeats a move that lacks the second write. So:
//
//  1. Each move passes the Gate of its source, and ends after the second write.
//  2. A leadership transfer or a graceful stop closes the Gate, and waits a bounded time for the moves in progress.
//  3. A move that waits for a destination calls Report, so that the source removes what is already stored.
//  4. A move that waits for a client ends when it is Interrupted.
//
// Nothing here is replicated, so a crash between the two writes still repeats a message.
package moves

import (
	"context"
	"errors"
	"sync"
	"time"
)

// ErrInterrupted is the outcome of a message that stays in its source, because the Gate has closed.
var ErrInterrupted = errors.New("the partition's leader is about to change")

// Source is a service that moves messages out of its partition.
type Source interface{ Moves() *Gate }

// Gate admits the moves of one replica. The zero value is open.
type Gate struct {
	mu      sync.Mutex
	pauses  int
	stopped bool
	active  map[chan struct{}]struct{} // each is closed when its move ends
	resumed chan struct{}              // is closed when the last pause ends
	overdue <-chan struct{}            // of the last move that has outlasted a wait
}

// Begin waits until the Gate is open, and begins a move. The caller must then check that it still leads.
func (g *Gate) Begin(ctx context.Context) (end func(), _ error) { return g.await(ctx, false) }

// BeginRequest is Begin for a move that a client waits for. It ignores Stop, because listeners finish their requests.
func (g *Gate) BeginRequest(ctx context.Context) (end func(), _ error) { return g.await(ctx, true) }

// TryBegin begins a move if the Gate is open.
func (g *Gate) TryBegin() (end func(), ok bool) {
	end, _ = g.admit(false)
	return end, end != nil
}

func (g *Gate) await(ctx context.Context, requested bool) (end func(), _ error) {
	for {
		end, retry := g.admit(requested)
		if end != nil {
			return end, nil
		}
		select {
		case <-retry:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// admit begins a move, or returns when to try again. Both results are nil after Stop.
func (g *Gate) admit(requested bool) (end func(), retry <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.pauses > 0:
		return nil, g.resumed
	case g.stopped && !requested:
		return nil, nil
	}
	return g.add(), nil
}

// add needs g.mu.
func (g *Gate) add() (end func()) {
	if g.active == nil {
		g.active = map[chan struct{}]struct{}{}
	}
	ended := make(chan struct{})
	g.active[ended] = struct{}{}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.active, ended)
		close(ended)
	}
}

// Pause closes the Gate until resume is called. It waits for the moves in progress, and reports whether all have ended.
// The wait takes at most limit, and leaves the caller half of the time that ctx has.
func (g *Gate) Pause(ctx context.Context, limit time.Duration) (resume func(), drained bool) {
	g.mu.Lock()
	if g.pauses == 0 {
		g.resumed = make(chan struct{})
	}
	g.pauses++
	g.mu.Unlock()
	return g.resume, g.drain(ctx, limit)
}

func (g *Gate) resume() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pauses--
	if g.pauses == 0 {
		close(g.resumed)
	}
}

// Stop closes the Gate permanently, and waits as Pause does. No later Pause waits again for a move that has outlasted
// this wait.
func (g *Gate) Stop(ctx context.Context, limit time.Duration) (drained bool) {
	resume, drained := g.Pause(ctx, limit)
	defer resume()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stopped = true
	clear(g.active)
	return drained
}

func (g *Gate) drain(ctx context.Context, limit time.Duration) bool {
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for ended := g.anyActive(); ended != nil; ended = g.anyActive() {
		select {
		case <-ended:
		case <-ctx.Done():
			g.mu.Lock()
			g.overdue = ended
			g.mu.Unlock()
			return false
		}
	}
	return true
}

// Stuck reports whether a move that has outlasted a Pause is still in progress. Another Pause would probably delay the
// other moves in vain.
func (g *Gate) Stuck() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-g.overdue:
		return false
	default:
		return g.overdue != nil
	}
}

func (g *Gate) anyActive() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	for ended := range g.active {
		return ended
	}
	return nil
}
