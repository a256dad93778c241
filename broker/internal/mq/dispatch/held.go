package dispatch

import (
	"github.com/flotilla-log/flotilla/broker/internal/base/memlimit"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A consumer without a prefetch count may always hold prefetchMax unsettled messages. For more, it borrows credit from
// a pool that the homes of a broker share, and whose size follows from the memory limit. A member's credit changes only
// under its home's mutex. One that has found the pool empty asks again when it settles, and at each sweep.

// borrowStep is how much unused credit a consumer borrows.
const borrowStep = 8192

// heldMax limits the unsettled messages of a consumer that has the pool to itself.
func (d *Dispatcher) heldMax() int {
	if d.route.Metadata.Level() < feature.HeldMessages {
		return prefetchMax
	}
	return memlimit.HeldMessages(d.cfg.MemoryLimit)
}

// borrow adjusts a member's share of the pool. What it has claimed from an earlier home counts even beyond the pool.
func (h *home) borrow(m *member) {
	excess := len(m.held) - prefetchMax
	if m.borrowed == 0 && excess+borrowStep <= 0 {
		return
	}
	share := max(excess, 0)
	if h.closed {
		share = 0
	} else if m.phase == consuming && m.info.Prefetch == 0 {
		free := h.d.heldMax() - prefetchMax - int(h.d.borrowed.Load())
		share = max(share, min(excess+borrowStep, m.borrowed+free))
	}
	h.d.borrowed.Add(int64(share - m.borrowed))
	m.borrowed = share
}
