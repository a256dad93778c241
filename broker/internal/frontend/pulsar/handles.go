package pulsar

import (
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

// handles holds a connection's producers, consumers or watchers by the IDs that the client chose.
type handles[T any] struct {
	mu   sync.Mutex
	byID map[uint64]*T
}

func (h *handles[T]) get(id uint64) *T {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.byID[id]
}

func (h *handles[T]) add(id uint64, v *T) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case len(h.byID) >= handlesMax:
		return refuse(wire.NotAllowed, "a connection may have %d producers, and as many consumers and watchers", handlesMax)
	case h.byID == nil:
		h.byID = map[uint64]*T{}
	}
	h.byID[id] = v
	return nil
}

// remove must precede any frame that makes the client use the ID again.
func (h *handles[T]) remove(id uint64, v *T) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byID[id] == v {
		delete(h.byID, id)
	}
}
