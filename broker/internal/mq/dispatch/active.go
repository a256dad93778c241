package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

// chooseActive selects the single active consumer, if the queue needs one.
func (h *home) chooseActive() {
	for h.queue.Settings.SingleActive && !h.recovering() && h.activeIsDone() {
		list := h.consuming()
		preempted := h.outranked && h.active.phase == consuming
		h.active, h.outranked = nil, false
		if len(list) == 0 {
			return
		}
		h.active = slices.MaxFunc(list, func(a, b *member) int { // the first of equals
			if preempted {
				return cmp.Compare(a.info.Priority, b.info.Priority)
			}
			return cmp.Or(cmp.Compare(a.incumbency(), b.incumbency()), cmp.Compare(a.info.Priority, b.info.Priority))
		})
		for _, m := range list {
			h.checkOutranked(m)
			if m.info.Active != (m == h.active) {
				m.info.Active = m == h.active
				m.announce()
			}
		}
		h.refresh(h.active)
	}
}

// activeIsDone reports whether another consumer may become active. A channel that closes first cancels its consumers
// and then requeues their messages. The next consumer waits for those, so that it gets all messages in order.
func (h *home) activeIsDone() bool {
	switch m := h.active; {
	case m == nil:
		return !h.ownerMayLinger()
	case m.phase == consuming:
		return h.outranked && len(m.held) == 0
	default:
		return len(m.held) == 0 || time.Since(h.resigned) >= handoverWait
	}
}

// checkOutranked lets a consumer with a higher priority take over, as in RabbitMQ's quorum queues.
func (h *home) checkOutranked(by *member) {
	if by.info.Priority > h.active.info.Priority && h.queue.Type() == mq.QuorumType {
		h.outranked = true
		h.refresh(h.active)
	}
}

// incumbency ranks the evidence that a consumer was active before it attached again.
func (m *member) incumbency() int {
	switch {
	case !m.info.Active:
		return 0
	case len(m.held) == 0:
		return 1
	}
	return 2
}
