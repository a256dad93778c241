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

// ownerMayLinger reports whether the owner at the previous home may be a client that has not been told. That is not so
// if wasOwner is true of a consumer here.
func (h *home) ownerMayLinger(wasOwner func(*member) bool) bool {
	return len(h.lingering) > 0 && !slices.ContainsFunc(h.consuming(), wasOwner)
}

func (m *member) wasActive() bool { return m.info.Active }

// wasSole is true if the member has got messages, or if no consumer can have been older.
func (m *member) wasSole() bool {
	return m.info.Sole && (len(m.held) > 0 || m.reattached && m.rank == 1)
}
