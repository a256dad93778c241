package dispatch

import "github.com/flotilla-log/flotilla/proto/feature"

// A consumer without a prefetch count may always hold prefetchMax unsettled messages. It gets more credit in steps, for
// as long as its store has the memory. One that was refused asks again when it settles, and at each sweep.

const (
	// heldMax keeps a consumer's tokens within one call between brokers.
	heldMax = 1 << 20
	// creditStep is how much unused credit a consumer gets beyond prefetchMax.
	creditStep = 8192
)

// lender is a store with state for each held message. MayHoldMore does not block. A volatile store is none, because its
// budget counts a message whether it is held or not.
type lender interface{ MayHoldMore() bool }

// extraCredit is how many messages beyond prefetchMax a member may hold if it has no prefetch count.
func (h *home) extraCredit(m *member) int {
	wanted := min(len(m.held)+creditStep, heldMax) - prefetchMax
	if wanted <= 0 || m.phase != consuming || m.info.Prefetch != 0 || !h.mayHoldMore() {
		return 0
	}
	return wanted
}

func (h *home) mayHoldMore() bool {
	if store, ok := h.store.(lender); ok {
		return store.MayHoldMore()
	}
	return h.d.route.Metadata.Level() >= feature.HeldMessages
}
