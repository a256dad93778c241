package health

import (
	"math/bits"
	"time"
)

const (
	// memory is the stretch of time over which links are judged. Its steps must fit into a history.
	memory = 30 * time.Second

	// An answer is late if it takes lateBy longer than two round trips. TCP repeats a lost packet after 200 ms at the
	// earliest. Requests are late if they spend backlogMax in queues and on the wire.
	lateBy     = 150 * time.Millisecond
	backlogMax = time.Second

	// A link is poor once it has been late for poorAfter within memory, spread over at least slowAfter. It stays so down
	// to half of that, or until it has not been late for slowAfter. An outage counts for outageWeight at most, so a
	// single one makes no link poor.
	poorAfter    = 6 * time.Second
	outageWeight = 1500 * time.Millisecond

	// A step that begins overdueBy late has waited for a processor. A round trip waits for one waitsPerRoundTrip times.
	overdueBy         = 50 * time.Millisecond
	waitsPerRoundTrip = 4
)

// history has a bit for each step within memory, which is set if a condition held. The lowest bit is the newest.
type history uint64

func (h history) add(held bool) history { return (h<<1 | history(oneIf(held))).last(memory) }

func (h history) last(d time.Duration) history { return h & (1<<(d/step) - 1) }

func (h history) total() time.Duration { return time.Duration(bits.OnesCount64(uint64(h))) * step }

// span returns the time from the first to the last step in which the condition held.
func (h history) span() time.Duration {
	return time.Duration(bits.Len64(uint64(h>>bits.TrailingZeros64(uint64(h))))) * step
}

// isBusy reports whether a broker has lacked CPU often enough to explain a poor link, and all its troubles with peers.
func isBusy(lackedCPU history, troubles []Link) bool {
	worst := poorAfter
	for _, l := range troubles {
		worst = max(worst, l.For)
	}
	return waitsPerRoundTrip*lackedCPU.total() >= worst
}

// linkHistory is the recent past of the link to one peer.
type linkHistory struct {
	// troubled has the steps in which the peer was late or unreachable. late has only the start of each outage.
	troubled, late history
	// These are the times for which the link has been so without a break.
	down, poor time.Duration
}

func (h *linkHistory) add(p Peer) {
	h.down = lasted(h.down, !p.reachable())
	troubled := h.down > 0 || p.Lag >= lateBy+2*p.RoundTrip || p.Backlog >= backlogMax
	h.troubled = h.troubled.add(troubled)
	h.late = h.late.add(troubled && h.down <= outageWeight)
	if h.troubled.last(slowAfter) == 0 {
		h.late = 0
	}
	limit := poorAfter
	if h.poor > 0 {
		limit /= 2
	}
	h.poor = lasted(h.poor, h.late.total() >= limit && h.late.span() >= slowAfter)
}
