package replicas

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/moves"
)

const (
	// drainMax is how long a leadership transfer or a graceful stop waits for the messages that a service is moving.
	drainMax = 3 * time.Second
	// drainAsideMax applies on a broker that is set aside, whose own fault may keep the moves from ending.
	drainAsideMax = 250 * time.Millisecond

	undrained = "giving up leadership before a destination has confirmed moved messages; it may get them twice"
)

// moveGate returns nil unless the replica's service moves messages.
func (h *Replica) moveGate() *moves.Gate {
	h.mu.Lock()
	defer h.mu.Unlock()
	if source, ok := h.service.(moves.Source); ok {
		return source.Moves()
	}
	return nil
}

// pauseMoves is moves.Gate.Pause for the replica's service.
func (h *Replica) pauseMoves(ctx context.Context) (resume func(), drained bool) {
	gate := h.moveGate()
	switch {
	case gate == nil:
		return func() {}, true
	case h.m.SetAside(h.m.cfg.ID):
		return gate.Pause(ctx, drainAsideMax)
	}
	return gate.Pause(ctx, drainMax)
}

// beforeTransfer is partition.Config.BeforeTransfer.
func (h *Replica) beforeTransfer(ctx context.Context) (after func()) {
	resume, drained := h.pauseMoves(ctx)
	if !drained {
		h.log.Warn(undrained)
	}
	return resume
}

// StopMoves has all services finish the messages that they are moving, such as dead letters, and leave the others to
// the next leader. It is for a broker that is about to stop.
func (m *Manager) StopMoves(ctx context.Context) {
	var wg sync.WaitGroup
	for _, h := range m.All() {
		gate := h.moveGate()
		if gate == nil {
			continue
		}
		wg.Go(func() {
			drained := gate.Stop(ctx, drainMax)
			if !drained {
				h.log.Warn(undrained)
			}
		})
	}
	wg.Wait()
}
