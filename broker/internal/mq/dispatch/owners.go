package dispatch

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/partition/transport/election"
)

// An exclusive, single active or sole consumer owns its queue. A broker that is cut off tells its clients some time
// after its lease has ended, and no other consumer becomes the owner until then. Consumers that share a queue do not
// wait for that.

// keeps reports whether a member stays although its lease has ended.
func (h *home) keeps(m *member) bool {
	owns := m.phase == consuming && (m.info.Exclusive || m == h.active || m == h.sole)
	return owns && h.d.cfg.Directory.Lingers(m.info.Owner.Broker)
}

// skipClaims notes that a new home goes on without the claims of a broker. A queue's first leader inherits none.
func (h *home) skipClaims(id api.BrokerID) {
	if h.term > election.FirstTerm && h.d.cfg.Directory.Lingers(id) {
		h.lingering = append(h.lingering, id)
	}
}

func (h *home) forgetReleased() {
	h.lingering = slices.DeleteFunc(h.lingering, func(id api.BrokerID) bool { return !h.d.cfg.Directory.Lingers(id) })
}

// ownerMayLinger reports whether the owner at the previous home may be a client that has not been told.
func (h *home) ownerMayLinger() bool { return len(h.lingering) > 0 && !h.ownerFound }

// findOwner notes whether a consumer that attaches again owned the queue at the previous home. No other broker can then
// have an owner, so the consumer's successors need not wait either.
func (h *home) findOwner(m *member) {
	takesTurns := h.queue.Settings.SingleActive || m.info.Sole
	if m.reattached && (m.info.Exclusive || takesTurns && m.info.Active) {
		h.ownerFound = true
	}
}
